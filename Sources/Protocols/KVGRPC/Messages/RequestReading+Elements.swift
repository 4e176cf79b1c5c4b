import FoundationEssentials
import KVBase
import KVRequests

// Converts messages about collections to the commands that `KVCollections` runs.

extension RequestReader {
    /// The maximum number of elements that one request may send or ask for.
    static let elementsMax = 10_000
    /// How many elements a page has if the request names no limit.
    static let pageElementsDefault = 100

    /// A command with the arguments that follow its key.
    private typealias Command = (name: CollectionCommand, arguments: [[UInt8]])

    // MARK: Reads

    func add(
        _ message: Kv_V1_ReadElementsRequest,
        to batch: inout RequestBatch,
        tag: UInt64
    ) throws(GRPCFailure) -> Asked {
        try check(key: message.key)
        let plan: ElementsPlan
        let command: Command
        switch message.selection {
        case .page, nil:
            guard message.page.cursor <= Int64.max else {
                throw .badRequest("'cursor' is \(message.page.cursor); use 0 or the cursor of the page before")
            }
            let limit = try count(message.page.limit, "limit", default: Self.pageElementsDefault)
            let arguments = CollectionPage.arguments(key: [], cursor: message.page.cursor, count: limit)
            plan = ElementsPlan(kind: .page, type: .string)
            command = (.page, Array(arguments.dropFirst()))
        case .member(let member):
            try check(value: member)
            plan = ElementsPlan(kind: .member(member), type: try type(message.type, among: [.hash, .set, .sortedSet]))
            command = (plan.type == .hash ? .hget : plan.type == .set ? .sismember : .zscore, [Array(member)])
        case .indexes(let range):
            plan = ElementsPlan(kind: .range, type: try type(message.type, among: [.list, .sortedSet]))
            command = try read(range, of: plan.type)
        case .scores(let range):
            plan = ElementsPlan(kind: .range, type: try type(message.type, among: [.sortedSet]))
            command = try read(range)
        }
        let consistency = try consistency(message.consistency)
        batch.collection(command.name, [Array(message.key)] + command.arguments, tag: tag, consistency: consistency)
        return .elements(plan)
    }

    private func read(_ range: Kv_V1_ReadElementsRequest.IndexRange, of type: ValueType) throws(GRPCFailure) -> Command
    {
        let bounds = words(String(range.start), String(range.hasStop ? range.stop : -1))
        guard type == .list else { return (range.reverse ? .zrevrange : .zrange, bounds + words("WITHSCORES")) }
        guard !range.reverse else {
            throw .badRequest("'reverse' is only allowed for a sorted set; use negative indexes for the end of a list")
        }
        return (.lrange, bounds)
    }

    private func read(_ range: Kv_V1_ReadElementsRequest.ScoreRange) throws(GRPCFailure) -> Command {
        let min = try (range.excludesMin ? "(" : "") + score(range.hasMin ? range.min : -.infinity, "min")
        let max = try (range.excludesMax ? "(" : "") + score(range.hasMax ? range.max : .infinity, "max")
        let limit = try count(range.limit, "limit", default: -1)
        let options = words("WITHSCORES", "LIMIT", String(range.offset), String(limit))
        return range.reverse
            ? (.zrevrangebyscore, words(max, min) + options) : (.zrangebyscore, words(min, max) + options)
    }

    // MARK: Writes

    func add(
        _ message: Kv_V1_ReplaceElementsRequest,
        to batch: inout RequestBatch,
        tag: UInt64
    ) throws(GRPCFailure) -> Asked {
        var plan = ElementsPlan(kind: .replace, type: try type(message.type))
        if message.hasCondition { plan.condition = try condition(message.condition) }
        let load = CollectionLoad(
            plan.type,
            try elements(message.elements, of: plan.type),
            mode: plan.onlyCreates ? .create : .replace,
            expiry: message.hasExpiry ? try expiry(message.expiry) : .none
        )
        return try write(command(load), message.key, plan, to: &batch, tag: tag)
    }

    func add(
        _ message: Kv_V1_AddElementsRequest,
        to batch: inout RequestBatch,
        tag: UInt64
    ) throws(GRPCFailure) -> Asked {
        var plan = ElementsPlan(kind: .add, type: try type(message.type))
        if message.hasCondition { plan.condition = try condition(message.condition) }
        let elements = try elements(message.elements, of: plan.type)
        if try end(message.end, isAllowed: plan.type == .list, "a list") == .first {
            // LPUSH reverses the order of its elements, so they are passed in reverse.
            return try write((.lpush, elements.reversed().map(\.member)), message.key, plan, to: &batch, tag: tag)
        }
        let load = CollectionLoad(plan.type, elements, mode: .extend, expiry: .keep)
        return try write(command(load), message.key, plan, to: &batch, tag: tag)
    }

    func add(
        _ message: Kv_V1_RemoveElementsRequest,
        to batch: inout RequestBatch,
        tag: UInt64
    ) throws(GRPCFailure) -> Asked {
        var plan = ElementsPlan(kind: .remove, type: try type(message.type))
        if message.hasCondition { plan.condition = try condition(message.condition) }
        try check(count: message.members.count, bytes: message.members.reduce(0) { $0 + 4 + $1.count }, "members")
        for member in message.members { try check(value: member) }
        guard plan.type != .list || message.members.count == 1 else {
            throw .badRequest("'members' must have one element for a list; use a batch to remove several")
        }
        let members = message.members.map { Array($0) }
        let command: Command =
            switch plan.type {
            case .hash: (.hdel, members)
            case .sortedSet: (.zrem, members)
            case .list: (.lrem, words("0") + members)
            default: (.srem, members)
            }
        return try write(command, message.key, plan, to: &batch, tag: tag)
    }

    func add(
        _ message: Kv_V1_PopElementsRequest,
        to batch: inout RequestBatch,
        tag: UInt64
    ) throws(GRPCFailure) -> Asked {
        var plan = ElementsPlan(kind: .pop, type: try type(message.type, among: [.list, .set, .sortedSet]))
        if message.hasCondition { plan.condition = try condition(message.condition) }
        let isLast = try end(message.end, isAllowed: plan.type != .set, "a list or a sorted set") == .last
        let name: CollectionCommand =
            switch plan.type {
            case .list: isLast ? .rpop : .lpop
            case .sortedSet: isLast ? .zpopmax : .zpopmin
            default: .spop
            }
        let count = try count(message.count, "count", default: 1)
        return try write((name, words(String(count))), message.key, plan, to: &batch, tag: tag)
    }

    func add(
        _ message: Kv_V1_IncrementElementRequest,
        to batch: inout RequestBatch,
        tag: UInt64
    ) throws(GRPCFailure) -> Asked {
        var plan = ElementsPlan(kind: .increment, type: try type(message.type, among: [.hash, .sortedSet]))
        if message.hasCondition { plan.condition = try condition(message.condition) }
        try check(value: message.member)
        let (text, onHash): (String, CollectionCommand) =
            switch message.amount {
            case nil: ("1", .hincrby)
            case .by(let whole): (String(whole), .hincrby)
            case .byNumber(let number): (try score(number, "by_number"), .hincrbyfloat)
            }
        let (member, amount) = (Array(message.member), Array(text.utf8))
        let command: Command = plan.type == .hash ? (onHash, [member, amount]) : (.zincrby, [amount, member])
        return try write(command, message.key, plan, to: &batch, tag: tag)
    }

    /// Adds the command as one request, with the plan's condition.
    private func write(
        _ command: Command,
        _ key: Data,
        _ plan: ElementsPlan,
        to batch: inout RequestBatch,
        tag: UInt64
    ) throws(GRPCFailure) -> Asked {
        try check(key: key)
        let first = batch.items.count
        if plan.isChecked { key.withUnsafeBytes { batch.check($0, plan.condition, tag: tag) } }
        batch.collection(command.name, [Array(key)] + command.arguments, tag: tag)
        // Combining the requests into a transaction fails only if their keys are in different slots.
        if plan.isChecked { _ = batch.joinAsTransaction(from: first, flags: .allOrNothing, tag: tag) }
        return .elements(plan)
    }

    // MARK: Parts

    private func command(_ load: CollectionLoad) -> Command { (.load, Array(load.arguments(key: []).dropFirst())) }

    private func type(
        _ message: Kv_V1_ValueType,
        among allowed: [ValueType] = [.hash, .list, .set, .sortedSet]
    ) throws(GRPCFailure) -> ValueType {
        guard let type = allowed.first(where: { Kv_V1_ValueType($0) == message }) else {
            let names = allowed.map { "VALUE_TYPE_" + $0.name.uppercased() }.joined(separator: " or ")
            throw .badRequest("this request needs a 'type' of \(names)")
        }
        return type
    }

    private func elements(_ messages: [Kv_V1_Element], of type: ValueType) throws(GRPCFailure) -> [CollectionElement] {
        try check(count: messages.count, bytes: messages.byteCount, "elements")
        return try messages.map { element throws(GRPCFailure) in
            try check(value: element.member)
            try check(value: element.value)
            guard type == .hash || (element.value.isEmpty && element.expiresAtMilliseconds == 0) else {
                throw .badRequest("only a hash's elements have 'value' and 'expires_at_milliseconds'; use 'member'")
            }
            guard type == .sortedSet ? !element.score.isNaN : element.score == 0 else {
                throw .badRequest("'score' is \(element.score); it must be a number, and is only for a sorted set")
            }
            let (expiresAt, latest) = (element.expiresAtMilliseconds, 2 * Self.millisecondsMax)
            guard expiresAt <= latest else {
                throw .badRequest("'expires_at_milliseconds' is \(expiresAt); expected 0 to \(latest)")
            }
            let (member, value) = (Array(element.member), Array(element.value))
            return CollectionElement(member, value: value, score: element.score, expiresAt: expiresAt)
        }
    }

    private func check(count: Int, bytes: Int, _ field: String) throws(GRPCFailure) {
        guard count > 0 else { throw .badRequest("'\(field)' is empty; expected 1 to \(Self.elementsMax) of them") }
        guard count <= Self.elementsMax, bytes <= Limits.valueBytesMax else {
            let limits = "the limits are \(Self.elementsMax) and \(Limits.valueBytesMax) bytes"
            throw GRPCFailure(
                ServiceError(
                    .tooLarge,
                    "there are \(count) \(field) with \(bytes) bytes; \(limits): send them in parts"
                )
            )
        }
    }

    private func count(_ given: UInt32, _ field: String, default usual: Int) throws(GRPCFailure) -> Int {
        guard given <= Self.elementsMax else {
            throw .badRequest("'\(field)' is \(given); expected at most \(Self.elementsMax)")
        }
        return given == 0 ? usual : Int(given)
    }

    private func end(_ end: Kv_V1_End, isAllowed: Bool, _ types: String) throws(GRPCFailure) -> Kv_V1_End {
        if case .UNRECOGNIZED(let number) = end {
            throw .badRequest("'end' is \(number); expected END_FIRST or END_LAST")
        }
        guard isAllowed || end == .unspecified else { throw .badRequest("'end' is only allowed for \(types)") }
        return end
    }

    private func score(_ number: Double, _ field: String) throws(GRPCFailure) -> String {
        guard !number.isNaN else { throw .badRequest("'\(field)' is NaN; expected a number") }
        return ScoreText.write(number)
    }

    private func words(_ texts: String...) -> [[UInt8]] { texts.map { Array($0.utf8) } }
}
