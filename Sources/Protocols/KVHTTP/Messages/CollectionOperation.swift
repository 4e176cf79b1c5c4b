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

    fileprivate init(_ operation: ElementOperation, key: [UInt8], _ shape: Shape) {
        (command, arguments, self.shape) = (operation.command, operation.arguments(key: key), shape)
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
        let count = try count("limit") ?? ElementOperation.pageElementsDefault
        return operation(.page(cursor: cursor, count: count), .page)
    }

    private func element() throws(HTTPFailure) -> CollectionOperation {
        let type = try type(offering: \.lookUp, to: "read a member")
        try check(["type", "member", "memberUtf8"])
        let member = try fields.requiredBytes("member")
        return operation(.lookUp(member, in: type), .element(type, member: member))
    }

    private func rangeByIndex() throws(HTTPFailure) -> CollectionOperation {
        let type = try type(offering: \.rangeByIndex, to: "read by index")
        try check(["type", "start", "stop"], and: "reverse", if: type.commands.reversedRangeByIndex)
        let (start, stop) = (try fields.integer("start") ?? 0, try fields.integer("stop") ?? -1)
        let isReversed = try fields.flag("reverse")
        return operation(.range(from: start, through: stop, isReversed: isReversed, in: type), .elements(type))
    }

    private func rangeByScore() throws(HTTPFailure) -> CollectionOperation {
        let type = try type(offering: \.rangeByScore, to: "read by score")
        try check(["type", "min", "max", "reverse", "offset", "limit"])
        let (min, max) = (try bound("min") ?? .init(-.infinity), try bound("max") ?? .init(.infinity))
        let (offset, limit) = (UInt64(try fields.integer("offset", in: 0 ... .max) ?? 0), try count("limit"))
        let isReversed = try fields.flag("reverse")
        return operation(
            .range(min: min, max: max, isReversed: isReversed, offset: offset, limit: limit),
            .elements(type)
        )
    }

    // MARK: Writes

    func replace(expiry: Expiry, ownFields: Set<String>) throws(HTTPFailure) -> CollectionOperation {
        let type = try type(offering: \.remove, to: "replace")
        try check(ownFields.union(["type", "elements"]))
        return operation(.load(CollectionLoad(type, try elements(of: type), mode: .replace, expiry: expiry)), .count)
    }

    func add() throws(HTTPFailure) -> CollectionOperation {
        let type = try type(offering: \.remove, to: "add")
        try check(["type", "elements"], and: "end", if: type.commands.addFirst)
        return operation(.add(try elements(of: type), atFirstEnd: try isAtFirstEnd() == true, to: type), .count)
    }

    func remove() throws(HTTPFailure) -> CollectionOperation {
        let type = try type(offering: \.remove, to: "remove")
        try check(["type", "elements"])
        // Removal needs no values or scores, so the elements are parsed as set members.
        let members = try elements(of: .set).map(\.member)
        guard type.traits.hasDistinctMembers || members.count == 1 else {
            throw bad("a \(type.name) takes one element to remove; use a batch for several")
        }
        return operation(.remove(members, from: type), .removed)
    }

    func pop() throws(HTTPFailure) -> CollectionOperation {
        let type = try type(offering: \.pop, to: "pop")
        try check(["type", "count"], and: "end", if: type.commands.popLast)
        let isLast = try isAtFirstEnd() == false
        return operation(.pop(try count("count") ?? 1, atLastEnd: isLast, from: type), .elements(type))
    }

    func increment() throws(HTTPFailure) -> CollectionOperation {
        let type = try type(offering: \.increment, to: "increment")
        try check(["type", "member", "memberUtf8", "by"])
        let member = try fields.requiredBytes("member")
        let text = try fields.numberText("by") ?? "1"
        if let whole = Int64(text) { return operation(.increment(member, by: .whole(whole), in: type), .number) }
        let number = try Self.score(text, named: "by", in: fields)
        return operation(.increment(member, by: .number(number), in: type), .number)
    }

    // MARK: Fields

    private func type(
        offering job: (TypeCommands) -> CollectionCommand?,
        to purpose: String
    ) throws(HTTPFailure) -> ValueType {
        let (name, types) = (try fields.text("type"), ValueType.offering(job))
        guard let type = types.first(where: { $0.name == name }) else {
            throw bad("to \(purpose), 'type' must be one of: \(types.map(\.name).joined(separator: ", "))")
        }
        return type
    }

    private func elements(of type: ValueType) throws(HTTPFailure) -> [CollectionElement] {
        var known: Set<String> = ["member", "memberUtf8"]
        if type.traits.hasFields { known.formUnion(["value", "valueUtf8", "expiresAt"]) }
        if type.traits.hasScores { known.insert("score") }
        let objects = try fields.objects("elements", countMax: ElementOperation.elementsMax)
        return try objects.map { (object) throws(HTTPFailure) in
            try object.check(known)
            var element = CollectionElement(try object.requiredBytes("member"))
            if type.traits.hasFields {
                element.value = try object.requiredBytes("value")
                element.expiresAt = UInt64(
                    try object.integer("expiresAt", in: 0...CollectionOperation.fieldExpiryMax) ?? 0
                )
            }
            if type.traits.hasScores {
                guard let text = try object.numberText("score") else {
                    throw .badRequest("\(object.location) needs a score")
                }
                element.score = try Self.score(text, named: "score", in: object)
            }
            return element
        }
    }

    private func count(_ name: String) throws(HTTPFailure) -> Int? {
        try fields.integer(name, in: 1...Int64(ElementOperation.elementsMax)).map { Int($0) }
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
    private func bound(_ name: String) throws(HTTPFailure) -> ElementOperation.Bound? {
        guard let text = try fields.numberText(name) else { return nil }
        let isExcluded = text.hasPrefix("(")
        let score = try Self.score(String(text.dropFirst(isExcluded ? 1 : 0)), named: name, in: fields)
        return ElementOperation.Bound(score, isExcluded: isExcluded)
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

    private func operation(_ operation: ElementOperation, _ shape: CollectionOperation.Shape) -> CollectionOperation {
        CollectionOperation(operation, key: key, shape)
    }

    /// Also accepts the field `option` if the type has the command for it.
    private func check(_ known: Set<String>, and option: String, if command: CollectionCommand?) throws(HTTPFailure) {
        try check(command == nil ? known : known.union([option]))
    }

    private func check(_ known: Set<String>) throws(HTTPFailure) { try fields.check(known.union(otherFields)) }

    private func bad(_ message: String) -> HTTPFailure { .badRequest("\(fields.location): \(message)") }
}
