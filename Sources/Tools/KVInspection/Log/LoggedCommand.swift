import KVBase
import KVCollections
import KVController
import KVRaft
import KVRequests
import KVShard

/// A command from a log entry, decoded for display.
struct LoggedCommand {
    /// The deepest nesting in a log is a transaction inside a claim inside a write set.
    private static let depthMax = 3

    let shard: ShardID
    /// Nil for the writes in a decision, which does not record their shards' epochs.
    let epoch: Epoch?
    var operation: String
    private(set) var key: [UInt8]
    var value: [UInt8]?
    /// Options such as the condition and the expiry, unless they have their defaults.
    var details: [(name: String, value: JSONValue)] = []
    /// For a collection command, the arguments after the Redis command's name.
    private var arguments: [[UInt8]]?
    /// The other keys that the command names.
    private var otherKeys: [[UInt8]] = []
    /// The nested requests: those of a transaction or write set, or the one in a session or idempotency token.
    var requests: [LoggedCommand] = []
    /// Whether the command decides a round, and so stores its nested requests without applying them.
    var isDecision = false

    /// Decodes an entry's commands, stopping at the first malformed command.
    ///
    /// The result is empty for group 0, and for entries of other kinds.
    static func commands(of entry: Entry, group: GroupID) -> [LoggedCommand] {
        guard entry.kind == .commands, group != .controller else { return [] }
        return entry.payload.withUnsafeBytes { payload in
            var reader = EntryReader(payload)
            var commands: [LoggedCommand] = []
            // Damage is reported separately, by the check of the entry's checksum.
            while let command = try? reader.next(),
                let request = try? Request(command.request(in: payload), from: .logged)
            {
                commands.append(LoggedCommand(request, shard: command.shard, epoch: command.epoch))
            }
            return commands
        }
    }

    /// Decodes group 0's steps of a split; nil for its other entries, which may hold secrets.
    static func splitStep(of entry: Entry, group: GroupID) -> (fields: [(String, JSONValue)], text: String)? {
        guard entry.kind == .commands, group == .controller else { return nil }
        switch try? entry.payload.withUnsafeBytes({ try ControllerCommand($0) }) {
        case .splitPlanned(let shard, let cut):
            return (
                [
                    ("operation", .text("splitPlanned")), ("shard", .number(UInt64(shard.rawValue))),
                    ("cut", .count(cut)),
                ],
                "splitPlanned shard \(shard) cut \(cut)"
            )
        case .shardSplit(let cut):
            return ([("operation", .text("shardSplit")), ("cut", .count(cut))], "shardSplit cut \(cut)")
        default: return nil
        }
    }

    init(_ request: Request, shard: ShardID, epoch: Epoch?, depth: Int = 0) {
        (self.shard, self.epoch) = (shard, epoch)
        operation = "\(request.operation)"
        key = Array(request.key)
        switch request.body {
        case .put(let value, let condition, let expiry):
            self.value = Array(value)
            note(condition)
            note(expiry)
        case .delete(let condition): note(condition)
        case .append(let bytes): value = Array(bytes)
        case .expire(let expiry, _): note(expiry)
        case .increment(let amount): details.append(("amount", .text("\(amount)")))
        case .sweep(let version), .evict(let version, _): details.append(("version", .number(version)))
        case .collection(let collection): note(collection, request)
        case .collect(let fields):
            if let orphan = try? Collector.Orphan(fields, in: request.slot) { note(orphan) }
        case .transaction(let bytes) where depth < Self.depthMax:
            let inner = (try? Request.requests(ofTransaction: bytes)) ?? []
            requests = inner.map { LoggedCommand($0, shard: shard, epoch: epoch, depth: depth + 1) }
        case .rows(let fields):
            guard let rows = try? LoggedRows(fields, in: request.slot) else { break }
            key = rows.changes.keys.first.map { Array($0.key) } ?? []
            otherKeys = rows.changes.keys.dropFirst().map { Array($0.key) }
            details.append(("pages", .number(UInt64(rows.changes.pages.count))))
        case .runParts(let fields):
            guard let parts = try? LoggedParts(fields, in: request.slot) else { break }
            details += [("collection", .number(parts.head.id)), ("parts", .number(parts.count))]
        case .round(let fields) where depth == 0: note(round: fields)
        case .shardOrder(let order): note(order)
        case .etcd(_, let command): note(etcd: command)
        case .allowance(let bytes, let readBytes):
            details += [("bytes", .number(bytes)), ("readBytes", .number(readBytes))]
        case .history(let fields):
            if let order = try? HistoryOrder(fields) { note(order) }
        case .clearDatabases(let databases):
            let numbers = (0..<Database.count).filter { Database($0).map(databases.contains) == true }
            details.append(("databases", .text(numbers.map(String.init).joined(separator: ","))))
        case .claim(_, let bytes) where depth < Self.depthMax, .inSession(_, let bytes) where depth < Self.depthMax,
            .once(_, _, let bytes) where depth < Self.depthMax:
            guard let inner = try? Request(bytes, from: .logged) else { break }
            requests = [LoggedCommand(inner, shard: shard, epoch: epoch, depth: depth + 1)]
        case .setRange(let offset, let bytes):
            value = Array(bytes)
            details.append(("offset", .number(UInt64(offset))))
        default: break
        }
        if let rules = request.strings { note(rules, request.upload) }
    }

    /// Whether the command, or a request inside it, names this key.
    func names(_ wanted: [UInt8]) -> Bool {
        key == wanted || otherKeys.contains(wanted) || requests.contains { $0.names(wanted) }
    }

    private mutating func note(_ collection: CollectionRequest, _ request: Request) {
        operation = collection.command.name
        arguments = collection.arguments.map { Array($0) }
        var keys: [[UInt8]] = []
        collection.forEachKey(first: request.key) { keys.append(Array($0)) }
        otherKeys = keys.filter { $0 != key }
    }

    private mutating func note(_ rules: StringRules, _ upload: UploadedValue?) {
        if let upload {
            // The request holds only a reference; earlier entries have the bytes.
            value = nil
            otherKeys.append(Array(upload.key))
            details += [("uploadedBytes", .count(upload.length)), ("upload", .bytes(Array(upload.key)))]
        }
        details.append((rules.countsLength ? "lengthMax" : "storedBytesMax", .count(rules.bytesMax)))
        details.append(("pageBytes", .count(rules.pageSize.bytes)))
    }

    private mutating func note(_ orphan: Collector.Orphan) {
        details.append(("collection", .number(orphan.head.id)))
        details.append(("slot", .number(UInt64(orphan.head.slot.rawValue))))
        details.append(("pages", orphan.pages.map { .count($0.count) } ?? .text("all")))
    }

    private mutating func note(_ order: HistoryOrder) {
        if case .trim(let revision, _, _) = order.action {
            details += [("order", .text("trim")), ("through", .number(revision))]
        } else {
            details.append(("order", .text("\(order.action)")))
        }
        details.append(("generation", .number(order.generation)))
    }

    private mutating func note(_ order: ShardOrder) {
        switch order {
        case .freeze: details.append(("order", .text("freeze")))
        case .continueRevisions: details.append(("order", .text("continueRevisions")))
        case .resume: details.append(("order", .text("resume")))
        case .release(let group): details += [("order", .text("release")), ("to", .number(UInt64(group.rawValue)))]
        case .adopt(let group, _, _): details += [("order", .text("adopt")), ("from", .number(UInt64(group.rawValue)))]
        case .split(let split, let isRepeat):
            details += [
                ("order", .text(isRepeat ? "splitAgain" : "split")), ("cut", .count(split.cut)),
                ("upper", .number(UInt64(split.upper.rawValue))),
            ]
        }
    }

    private mutating func note(_ condition: Condition) {
        switch condition {
        case .none: break
        default: details.append(("condition", .text("\(condition)")))
        }
    }

    private mutating func note(_ expiry: Expiry) {
        switch expiry {
        case .none: break
        default: details.append(("expiry", .text("\(expiry)")))
        }
    }

    func fields(showsValue: Bool) -> [(String, JSONValue)] {
        var fields: [(String, JSONValue)] = [
            ("shard", .number(UInt64(shard.rawValue))), ("epoch", .optional(epoch?.rawValue)),
            ("operation", .text(operation)), ("key", .bytes(key)),
        ]
        if let value {
            fields.append(("valueBytes", .count(value.count)))
            if showsValue { fields.append(("value", .bytes(value))) }
        }
        if let arguments {
            fields.append(("argumentCount", .count(arguments.count)))
            if showsValue { fields.append(("arguments", .list(arguments.map { .bytes($0) }))) }
        }
        if !requests.isEmpty {
            fields.append(("requests", .list(requests.map { .object($0.fields(showsValue: showsValue)) })))
        }
        return fields + details.map { ($0.name, $0.value) }
    }

    func text(showsValue: Bool, _ output: Output) -> String {
        "shard \(shard) " + requestText(showsValue: showsValue, output.keyFormat)
    }

    func requestText(showsValue: Bool, _ keyFormat: KeyFormat) -> String {
        var text = "\(operation) \(keyFormat.show(key))"
        if let arguments, showsValue {
            text = ([operation] + arguments.map(keyFormat.show)).joined(separator: " ")
        } else if let arguments {
            text += " (\(SSTDump.count(arguments.count, "argument")), \(arguments.reduce(0) { $0 + $1.count }) bytes)"
        }
        if !requests.isEmpty {
            text +=
                "[" + requests.map { $0.requestText(showsValue: showsValue, keyFormat) }.joined(separator: "; ") + "]"
        }
        if let value {
            text += " \(value.count) bytes"
            if showsValue { text += "  " + keyFormat.show(value) }
        }
        return text + keyFormat.show(details: details)
    }
}

extension KeyFormat {
    /// Formats names and their values, each after a space.
    func show(details: [(String, JSONValue)]) -> String {
        var text = ""
        for (name, value) in details {
            switch value {
            case .text(let word): text += " \(name) \(word)"
            case .number(let number): text += " \(name) \(number)"
            case .bytes(let bytes): text += " \(name) \(show(bytes))"
            case .list(let values):
                let numbers = values.compactMap { if case .number(let number) = $0 { "\(number)" } else { nil } }
                text += " \(name) \(numbers.isEmpty ? "-" : numbers.joined(separator: ","))"
            default: break
            }
        }
        return text
    }
}
