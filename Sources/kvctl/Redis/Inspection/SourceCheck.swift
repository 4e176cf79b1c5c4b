import KVBase
import KVClient
import KVRedisFormat

/// Reads every key and the statistics of a Redis source, and asks the cluster what it would refuse.
final class SourceCheck {
    private static let longKey = "its name is over the cluster's limits.key_bytes"

    private let source: RedisSource
    private let target: BlockingTarget
    private let scope: ImportScope
    private let keyFormat: KeyFormat
    private var report: CheckReport
    private var leftOut = LeftOut()
    private var demands: [Database: ClusterRoom.Demand] = [:]
    private var rights: WriteRights
    private var limits = ValueLimits()
    /// The longest key that the cluster has accepted, and the shortest that it has refused.
    private var keyBytes = (accepted: 0, refused: Limits.keyBytesMax + 1)

    init(_ source: RedisSource, _ target: BlockingTarget, scope: ImportScope, keyFormat: KeyFormat) {
        (self.source, self.target, self.scope, self.keyFormat) = (source, target, scope, keyFormat)
        report = CheckReport(source: source.description)
        rights = WriteRights(target)
    }

    func run(against room: ClusterRoom) throws -> CheckReport {
        try readValueLimit()
        try checkCommands(try readStatistics())
        for part in try SourceLibraries(source).hidden { _ = leftOut.add(part.name, because: part.reason) }
        var (line, count) = (ProgressLine(unit: "keys"), 0)
        defer { line.end() }
        try source.forEachPage(in: scope) { database, names in
            // The names of such keys arrive truncated, so their values cannot be read.
            for name in names where name.count > Limits.keyBytesMax {
                _ = leftOut.add(shown(name, in: database), because: Self.longKey)
            }
            try source.read(names, in: database) { _, value in if let value { try check(value) } }
            count += names.count
            line.show(count: UInt64(count), position: 0)
        }
        report.leftOut = leftOut.entries
        let findings = room.judge(demands)
        report.obstacles = findings.obstacles
        for note in findings.notes { report.note(note) }
        try rights.flush()
        if let key = rights.deniedKey {
            report.obstacles.append("The user may not write the key \(keyFormat.show(stored: key)); grant that right")
        }
        if rights.isUnknown { report.note("The cluster refused EVAL_RO, so the user's right to write was not checked") }
        return report
    }

    private func readValueLimit() throws {
        let setting = "proto-max-bulk-len"
        let reply = try target.ask(["CONFIG", "GET", setting].map { Array($0.utf8) })
        guard let limit = Int(reply?[field: setting]?.text ?? "") else {
            return report.note("The cluster refused CONFIG GET, so its limits.value_bytes is assumed to be the default")
        }
        limits = ValueLimits(stringBytesMax: limit)
    }

    /// Notes each master's settings, and returns how often each command has run on all of them.
    private func readStatistics() throws -> [String: UInt64] {
        var calls: [String: UInt64] = [:]
        for master in source.layout.masters {
            try source.links.using(master.endpoint) { link in
                // Managed services may omit the section. Otherwise it is never empty, because it counts kvctl's own
                // commands.
                let own = try link.infoIfAllowed("commandstats")?.commandCalls ?? [:]
                if own.isEmpty {
                    report.note("Redis does not show INFO commandstats, so its commands were not checked")
                }
                calls.merge(own, uniquingKeysWith: &+)
                let (memory, users) = (try link.infoIfAllowed("memory"), try link.ask("ACL USERS").elements)
                let setting = "notify-keyspace-events"
                report.noteSettings(
                    memory: memory,
                    users: users.isEmpty ? nil : users.compactMap(\.text),
                    notifications: try link.ask("CONFIG GET \(setting)")[field: setting]?.text
                )
                let omissions = try KvrocksOmissions(link)
                for part in omissions.namespaces where source.isPartial != true {
                    _ = leftOut.add(part.name, because: part.reason)
                }
                for warning in omissions.warnings { report.note(warning) }
            }
        }
        return calls
    }

    private func checkCommands(_ calls: [String: UInt64]) throws {
        for (name, count) in calls.ordered(by: { $0.key < $1.key }) {
            let words = ["COMMAND", "DOCS", name].map { Array($0.utf8) }
            let reply = try target.wait { try await $0.execute(words, isRead: true) }
            // The cluster leaves refused commands out of its table, except for a few subcommands.
            let summary = reply[field: name.lowercased()]?[field: "summary"]?.text
            if summary?.hasPrefix("Refused") ?? true { report.add(refusedCommand: name, calls: count) }
        }
    }

    private func check(_ value: SourceValue) throws {
        let (name, database) = (value.key.name, value.key.database)
        var (elements, bytes, longest) = (0, name.count, 0)
        var type: KeyType?
        var reason: String?
        try value.forEachItem { item in
            guard case .part(let part) = item else {
                reason = reason ?? LeftOut.reason(item)
                return
            }
            type = KeyType(part.type)
            for element in part.elements {
                // The other elements of a stream describe its consumer groups.
                if !part.type.traits.hasStreamItems || StreamID(text: element.member[...]) != nil { elements += 1 }
                let stored = part.type == .string ? limits.countedBytes(of: element.member) : element.member.count
                bytes += stored + element.value.count
                var valueBytes = element.value.count
                if part.type.traits.hasStreamItems, valueBytes > min(limits.stringBytesMax, Limits.valueBytesMax),
                    case .entry(_, let fields) = StreamItem(member: element.member[...], value: element.value[...])
                {
                    valueBytes = fields.map(\.count).max() ?? 0
                }
                longest = max(longest, stored, valueBytes)
            }
        }
        reason = limits.refusal(of: longest, in: type) ?? reason
        let typeName = type?.rawValue ?? "other"
        report.add(key: shown(name, in: database), in: database, type: typeName, elements: elements, bytes: bytes)
        let place = scope.place(of: name, in: database)
        if case .leftOut(let why) = place { reason = why }
        if try !accepts(name) { reason = Self.longKey }
        if let reason {
            _ = leftOut.add(shown(name, in: database), because: reason)
        } else if case .stored(let key) = place, let type {
            demands[Database(of: key), default: ClusterRoom.Demand()]
                .addKey(
                    bytes: bytes,
                    elements: elements,
                    longestElementBytes: longest,
                    expires: value.key.expiresAt != 0
                )
            try rights.check(key, type)
        }
    }

    /// Whether the cluster accepts a key of this length.
    ///
    /// The cluster does not show its limit, so an unknown length is tested with a read.
    private func accepts(_ name: [UInt8]) throws -> Bool {
        guard name.count > keyBytes.accepted, name.count < keyBytes.refused else {
            return name.count < keyBytes.refused
        }
        do {
            _ = try target.wait { try await $0.execute([Array("TYPE".utf8), name], isRead: true) }
            keyBytes.accepted = name.count
            return true
        } catch ClientError.rejected("ERR", _) {
            keyBytes.refused = name.count
            return false
        }
    }

    private func shown(_ name: [UInt8], in database: UInt64) -> String {
        keyFormat.show(stored: name) + (database == 0 ? "" : " in database \(database)")
    }
}
