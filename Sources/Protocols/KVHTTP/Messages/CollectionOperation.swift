import KVRequests

/// An HTTP operation on a collection, translated into a collection command.
///
/// The fields are the same in a query, in a body and in a batch. See docs/use/http.md.
struct CollectionOperation {
    enum Kind: String {
        case read
        case replace
        case add
        case remove
        case pop
        case increment
    }

    /// The meaning of the command's result.
    enum Shape {
        case page
        /// The lookup of one member: a value from a hash, 0 or 1 from a set, or a score from a sorted set.
        case element(ValueType, member: [UInt8])
        /// A list of members; for a sorted set, each member is followed by its score.
        case elements(ValueType)
        /// The number of elements after the command.
        case count
        case removed
        /// The new value after an increment.
        case number
    }

    /// The maximum number of elements in one request, pop or page.
    static let elementsMax = 10_000
    static let pageElementsDefault = 100
    /// The maximum allowed expiry time of a hash field, in milliseconds since 1970.
    static let fieldExpiryMax: Int64 = (1 << 46) - 1

    let command: CollectionCommand
    /// The arguments of the command, beginning with the key.
    let arguments: [[UInt8]]
    let shape: Shape

    /// Parses an operation.
    ///
    /// The fields in `otherFields` are accepted but left to the caller.
    init(_ kind: Kind, key: [UInt8], _ fields: RequestFields, otherFields: Set<String> = []) throws(HTTPFailure) {
        let reader = Reader(key: key, fields: fields, otherFields: otherFields)
        switch kind {
        case .read: self = try reader.read()
        case .replace: self = try reader.replace(expiry: try fields.expiry() ?? .none, ownFields: ["ttl"])
        case .add: self = try reader.add()
        case .remove: self = try reader.remove()
        case .pop: self = try reader.pop()
        case .increment: self = try reader.increment()
        }
    }

    /// Reads the body of a PUT, whose expiry is in the query.
    init(replacing key: [UInt8], _ fields: RequestFields, expiry: Expiry) throws(HTTPFailure) {
        self = try Reader(key: key, fields: fields, otherFields: []).replace(expiry: expiry, ownFields: [])
    }

    fileprivate init(_ command: CollectionCommand, _ arguments: [[UInt8]], _ shape: Shape) {
        self.command = command
        self.arguments = arguments
        self.shape = shape
    }
}

/// Turns the fields of a request into an operation.
private struct Reader {
    let key: [UInt8]
    let fields: RequestFields
    let otherFields: Set<String>

    // MARK: Reads

    func read() throws(HTTPFailure) -> CollectionOperation {
        if fields.has("member") || fields.has("memberUtf8") { return try element() }
        if fields.has("start") || fields.has("stop") { return try rangeByIndex() }
        if fields.has("min") || fields.has("max") { return try rangeByScore() }
        guard !fields.has("type") else { throw bad("'type' needs member, start or min; omit it to read a page") }
        try check(["cursor", "limit"])
        let cursor = UInt64(try fields.integer("cursor", in: 0 ... .max) ?? 0)
        let count = try count("limit") ?? CollectionOperation.pageElementsDefault
        return CollectionOperation(.page, CollectionPage.arguments(key: key, cursor: cursor, count: count), .page)
    }

    private func element() throws(HTTPFailure) -> CollectionOperation {
        let type = try type(among: [.hash, .set, .sortedSet], to: "read a member")
        try check(["type", "member", "memberUtf8"])
        let member = try fields.requiredBytes("member")
        let command: CollectionCommand = type == .hash ? .hget : type == .set ? .sismember : .zscore
        return CollectionOperation(command, [key, member], .element(type, member: member))
    }

    private func rangeByIndex() throws(HTTPFailure) -> CollectionOperation {
        let type = try type(among: [.list, .sortedSet], to: "read by index")
        try check(type == .list ? ["type", "start", "stop"] : ["type", "start", "stop", "reverse"])
        let bounds = [String(try fields.integer("start") ?? 0), String(try fields.integer("stop") ?? -1)]
        guard type == .sortedSet else { return operation(.lrange, bounds, .elements(type)) }
        return operation(try fields.flag("reverse") ? .zrevrange : .zrange, bounds + ["WITHSCORES"], .elements(type))
    }

    private func rangeByScore() throws(HTTPFailure) -> CollectionOperation {
        let type = try type(among: [.sortedSet], to: "read by score")
        try check(["type", "min", "max", "reverse", "offset", "limit"])
        let (min, max) = (try bound("min") ?? "-inf", try bound("max") ?? "inf")
        let (offset, limit) = (try fields.integer("offset", in: 0 ... .max) ?? 0, try count("limit") ?? -1)
        let options = ["WITHSCORES", "LIMIT", String(offset), String(limit)]
        return try fields.flag("reverse")
            ? operation(.zrevrangebyscore, [max, min] + options, .elements(type))
            : operation(.zrangebyscore, [min, max] + options, .elements(type))
    }

    // MARK: Writes

    func replace(expiry: Expiry, ownFields: Set<String>) throws(HTTPFailure) -> CollectionOperation {
        let type = try type(to: "replace")
        try check(ownFields.union(["type", "elements"]))
        let load = CollectionLoad(type, try elements(of: type), mode: .replace, expiry: expiry)
        return CollectionOperation(.load, load.arguments(key: key), .count)
    }

    func add() throws(HTTPFailure) -> CollectionOperation {
        let type = try type(to: "add")
        try check(type == .list ? ["type", "elements", "end"] : ["type", "elements"])
        let elements = try elements(of: type)
        // LPUSH reverses the order of its elements, so they are passed in reverse.
        if try isAtFirstEnd() == true {
            return CollectionOperation(.lpush, [key] + elements.reversed().map(\.member), .count)
        }
        let load = CollectionLoad(type, elements, mode: .extend, expiry: .keep)
        return CollectionOperation(.load, load.arguments(key: key), .count)
    }

    func remove() throws(HTTPFailure) -> CollectionOperation {
        let type = try type(to: "remove")
        try check(["type", "elements"])
        // Removal needs no values or scores, so the elements are parsed as set members.
        let members = try elements(of: .set).map(\.member)
        guard type == .list else {
            return CollectionOperation(type == .hash ? .hdel : type == .set ? .srem : .zrem, [key] + members, .removed)
        }
        guard members.count == 1 else { throw bad("a list takes one element to remove; use a batch for several") }
        return CollectionOperation(.lrem, [key, Array("0".utf8)] + members, .removed)
    }

    func pop() throws(HTTPFailure) -> CollectionOperation {
        let type = try type(among: [.list, .set, .sortedSet], to: "pop")
        try check(type == .set ? ["type", "count"] : ["type", "count", "end"])
        let isFirst = try isAtFirstEnd() ?? true
        let command: CollectionCommand =
            switch type {
            case .list: isFirst ? .lpop : .rpop
            case .sortedSet: isFirst ? .zpopmin : .zpopmax
            default: .spop
            }
        return operation(command, [String(try count("count") ?? 1)], .elements(type))
    }

    func increment() throws(HTTPFailure) -> CollectionOperation {
        let type = try type(among: [.hash, .sortedSet], to: "increment")
        try check(["type", "member", "memberUtf8", "by"])
        let member = try fields.requiredBytes("member")
        let text = try fields.numberText("by") ?? "1"
        if type == .hash, let whole = Int64(text) {
            return CollectionOperation(.hincrby, [key, member, Array(String(whole).utf8)], .number)
        }
        let amount = Array(ScoreText.write(try Self.score(text, named: "by", in: fields)).utf8)
        return type == .hash
            ? CollectionOperation(.hincrbyfloat, [key, member, amount], .number)
            : CollectionOperation(.zincrby, [key, amount, member], .number)
    }

    // MARK: Fields

    private func type(
        among types: [ValueType] = [.hash, .list, .set, .sortedSet],
        to purpose: String
    ) throws(HTTPFailure) -> ValueType {
        let name = try fields.text("type")
        guard let type = types.first(where: { $0.name == name }) else {
            throw bad("to \(purpose), 'type' must be one of: \(types.map(\.name).joined(separator: ", "))")
        }
        return type
    }

    private func elements(of type: ValueType) throws(HTTPFailure) -> [CollectionElement] {
        var known: Set<String> = ["member", "memberUtf8"]
        if type == .hash { known.formUnion(["value", "valueUtf8", "expiresAt"]) }
        if type == .sortedSet { known.insert("score") }
        let objects = try fields.objects("elements", countMax: CollectionOperation.elementsMax)
        return try objects.map { (object) throws(HTTPFailure) in
            try object.check(known)
            var element = CollectionElement(try object.requiredBytes("member"))
            if type == .hash {
                element.value = try object.requiredBytes("value")
                element.expiresAt = UInt64(
                    try object.integer("expiresAt", in: 0...CollectionOperation.fieldExpiryMax) ?? 0
                )
            }
            if type == .sortedSet {
                guard let text = try object.numberText("score") else {
                    throw .badRequest("\(object.location) needs a score")
                }
                element.score = try Self.score(text, named: "score", in: object)
            }
            return element
        }
    }

    private func count(_ name: String) throws(HTTPFailure) -> Int? {
        try fields.integer(name, in: 1...Int64(CollectionOperation.elementsMax)).map { Int($0) }
    }

    private func isAtFirstEnd() throws(HTTPFailure) -> Bool? {
        switch try fields.text("end") {
        case nil: return nil
        case "first": return true
        case "last": return false
        case let other?: throw bad("'end' is '\(other)'; expected first or last")
        }
    }

    /// Reads one end of a score range; a leading `(` makes it exclusive.
    private func bound(_ name: String) throws(HTTPFailure) -> String? {
        guard let text = try fields.numberText(name) else { return nil }
        let mark = text.hasPrefix("(") ? "(" : ""
        return mark + ScoreText.write(try Self.score(String(text.dropFirst(mark.count)), named: name, in: fields))
    }

    private static func score(
        _ text: String,
        named name: String,
        in fields: RequestFields
    ) throws(HTTPFailure) -> Double {
        guard let score = Array(text.utf8).withUnsafeBytes(ScoreText.read) else {
            throw .badRequest("\(fields.location): '\(name)' is '\(text)'; expected a 64-bit float, inf or -inf")
        }
        return score
    }

    private func operation(
        _ command: CollectionCommand,
        _ words: [String],
        _ shape: CollectionOperation.Shape
    ) -> CollectionOperation {
        CollectionOperation(command, [key] + words.map { Array($0.utf8) }, shape)
    }

    private func check(_ known: Set<String>) throws(HTTPFailure) { try fields.check(known.union(otherFields)) }

    private func bad(_ message: String) -> HTTPFailure { .badRequest("\(fields.location): \(message)") }
}
