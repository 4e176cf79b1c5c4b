import FoundationEssentials
import KVBase
import KVRequests

// Converts messages about collections to the commands that `KVCollections` runs.

extension RequestReader {
    // MARK: Reads

    func add(
        _ message: Kv_V1_ReadElementsRequest,
        to batch: inout RequestBatch,
        tag: UInt64
    ) throws(GRPCFailure) -> Asked {
        try check(key: message.key)
        let plan: ElementsPlan
        let operation: ElementOperation
        switch message.selection {
        case .page, nil:
            guard message.page.cursor <= Int64.max else {
                throw .badRequest("'cursor' is \(message.page.cursor); use 0 or the cursor of the page before")
            }
            let limit = try count(message.page.limit, "limit") ?? ElementOperation.pageElementsDefault
            plan = ElementsPlan(kind: .page, type: .string)
            operation = .page(cursor: message.page.cursor, count: limit)
        case .member(let member):
            try check(value: member)
            plan = ElementsPlan(kind: .member(member), type: try type(message.type, offering: \.lookUp))
            operation = .lookUp(Array(member), in: plan.type)
        case .indexes(let range):
            plan = ElementsPlan(kind: .range, type: try type(message.type, offering: \.rangeByIndex))
            operation = try read(range, of: plan.type)
        case .scores(let range):
            plan = ElementsPlan(kind: .range, type: try type(message.type, offering: \.rangeByScore))
            operation = try read(range)
        }
        let (arguments, consistency) = (
            operation.arguments(key: Array(message.key)), try consistency(message.consistency)
        )
        batch.collection(operation.command, arguments, tag: tag, consistency: consistency)
        return .elements(plan)
    }

    private func read(
        _ range: Kv_V1_ReadElementsRequest.IndexRange,
        of type: ValueType
    ) throws(GRPCFailure) -> ElementOperation {
        guard !range.reverse || type.commands.reversedRangeByIndex != nil else {
            throw .badRequest("'reverse' is only allowed for a sorted set; use negative indexes for the end of a list")
        }
        return .range(from: range.start, through: range.hasStop ? range.stop : -1, isReversed: range.reverse, in: type)
    }

    private func read(_ range: Kv_V1_ReadElementsRequest.ScoreRange) throws(GRPCFailure) -> ElementOperation {
        .range(
            min: .init(try score(range.hasMin ? range.min : -.infinity, "min"), isExcluded: range.excludesMin),
            max: .init(try score(range.hasMax ? range.max : .infinity, "max"), isExcluded: range.excludesMax),
            isReversed: range.reverse,
            offset: UInt64(range.offset),
            limit: try count(range.limit, "limit")
        )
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
        return try write(.load(load), message.key, plan, to: &batch, tag: tag)
    }

    func add(
        _ message: Kv_V1_AddElementsRequest,
        to batch: inout RequestBatch,
        tag: UInt64
    ) throws(GRPCFailure) -> Asked {
        var plan = ElementsPlan(kind: .add, type: try type(message.type))
        if message.hasCondition { plan.condition = try condition(message.condition) }
        let elements = try elements(message.elements, of: plan.type)
        let isFirst = try end(message.end, isAllowed: plan.type.commands.addFirst != nil, "a list") == .first
        return try write(.add(elements, atFirstEnd: isFirst, to: plan.type), message.key, plan, to: &batch, tag: tag)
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
        guard plan.type.traits.hasDistinctMembers || message.members.count == 1 else {
            throw .badRequest("'members' must have one element for a list; use a batch to remove several")
        }
        let members = message.members.map { Array($0) }
        return try write(.remove(members, from: plan.type), message.key, plan, to: &batch, tag: tag)
    }

    func add(
        _ message: Kv_V1_PopElementsRequest,
        to batch: inout RequestBatch,
        tag: UInt64
    ) throws(GRPCFailure) -> Asked {
        var plan = ElementsPlan(kind: .pop, type: try type(message.type, offering: \.pop))
        if message.hasCondition { plan.condition = try condition(message.condition) }
        let isLast =
            try end(message.end, isAllowed: plan.type.commands.popLast != nil, "a list or a sorted set") == .last
        let count = try count(message.count, "count") ?? 1
        return try write(.pop(count, atLastEnd: isLast, from: plan.type), message.key, plan, to: &batch, tag: tag)
    }

    func add(
        _ message: Kv_V1_IncrementElementRequest,
        to batch: inout RequestBatch,
        tag: UInt64
    ) throws(GRPCFailure) -> Asked {
        var plan = ElementsPlan(kind: .increment, type: try type(message.type, offering: \.increment))
        if message.hasCondition { plan.condition = try condition(message.condition) }
        try check(value: message.member)
        let amount: ElementOperation.Amount =
            switch message.amount {
            case nil: .whole(1)
            case .by(let whole): .whole(whole)
            case .byNumber(let number): .number(try score(number, "by_number"))
            }
        let operation = ElementOperation.increment(Array(message.member), by: amount, in: plan.type)
        return try write(operation, message.key, plan, to: &batch, tag: tag)
    }

    /// Adds the command as one request, with the plan's condition.
    private func write(
        _ operation: ElementOperation,
        _ key: Data,
        _ plan: ElementsPlan,
        to batch: inout RequestBatch,
        tag: UInt64
    ) throws(GRPCFailure) -> Asked {
        try check(key: key)
        let first = batch.items.count
        if plan.isChecked { key.withUnsafeBytes { batch.check($0, plan.condition, tag: tag) } }
        batch.collection(operation.command, operation.arguments(key: Array(key)), tag: tag)
        // Combining the requests into a transaction fails only if their keys are in different slots.
        if plan.isChecked { _ = batch.joinAsTransaction(from: first, flags: .allOrNothing, tag: tag) }
        return .elements(plan)
    }

    // MARK: Parts

    private func type(
        _ message: Kv_V1_ValueType,
        offering job: (TypeCommands) -> CollectionCommand? = \.remove
    ) throws(GRPCFailure) -> ValueType {
        let allowed = ValueType.offering(job)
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
            guard type.traits.hasFields || (element.value.isEmpty && element.expiresAtMilliseconds == 0) else {
                throw .badRequest("only a hash's elements have 'value' and 'expires_at_milliseconds'; use 'member'")
            }
            guard type.traits.hasScores ? !element.score.isNaN : element.score == 0 else {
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
        guard count > 0 else {
            throw .badRequest("'\(field)' is empty; expected 1 to \(ElementOperation.elementsMax) of them")
        }
        guard count <= ElementOperation.elementsMax, bytes <= Limits.valueBytesMax else {
            let limits = "the limits are \(ElementOperation.elementsMax) and \(Limits.valueBytesMax) bytes"
            throw GRPCFailure(
                ServiceError(
                    .tooLarge,
                    "there are \(count) \(field) with \(bytes) bytes; \(limits): send them in parts"
                )
            )
        }
    }

    private func count(_ given: UInt32, _ field: String) throws(GRPCFailure) -> Int? {
        guard given <= ElementOperation.elementsMax else {
            throw .badRequest("'\(field)' is \(given); expected at most \(ElementOperation.elementsMax)")
        }
        return given == 0 ? nil : Int(given)
    }

    private func end(_ end: Kv_V1_End, isAllowed: Bool, _ types: String) throws(GRPCFailure) -> Kv_V1_End {
        if case .UNRECOGNIZED(let number) = end {
            throw .badRequest("'end' is \(number); expected END_FIRST or END_LAST")
        }
        guard isAllowed || end == .unspecified else { throw .badRequest("'end' is only allowed for \(types)") }
        return end
    }

    private func score(_ number: Double, _ field: String) throws(GRPCFailure) -> Double {
        guard !number.isNaN else { throw .badRequest("'\(field)' is NaN; expected a number") }
        return number
    }
}
