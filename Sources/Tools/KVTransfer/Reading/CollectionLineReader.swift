import FoundationEssentials
import KVClient
import KVJSON

/// Recognizes the JSON lines of exported collections, and checks that no part is missing between them.
struct CollectionLineReader {
    typealias Members = [String: JSONMember]

    /// Describes the record that would continue the current collection.
    private struct Continuation {
        let ordinal: UInt64
        let key: [UInt8]
        let type: KeyType
        let number: Int
        let offset: Int
    }

    private var next: Continuation?
    private var entries = LongStreamEntries()

    /// Parses a line's JSON members as a part of a collection; returns nil if the line holds a string value.
    mutating func part(_ members: Members, of record: Record) throws(JSONError) -> CollectionPart? {
        // A line that has a `value` or `value64` field describes a string, regardless of its other fields.
        guard let elements = members["elements"], let name = members["type"],
            !members.keys.contains(where: { $0 == "value64" || foldedName(Array($0.utf8)[...]) == "value" })
        else { return nil }
        guard let type = KeyType(rawValue: Self.text(name)), type != .string else {
            throw JSONError(what: "'type' is '\(escapedText(name.bytes))'; expected hash, list, set, zset or stream")
        }
        guard let number = members["part"].map({ Int(Self.text($0)) }) ?? 1, number >= 1 else {
            throw JSONError(what: "'part' must be a whole number from 1")
        }
        var part = CollectionPart(type: type, number: number, offset: 0, elements: try Self.read(elements, type))
        if number > 1 {
            guard let next, next.ordinal == record.ordinal, next.key == record.key, next.type == type,
                next.number == number
            else {
                throw JSONError(
                    what: "part \(number) of '\(escapedText(record.key))' does not follow its part \(number - 1); "
                        + "keep the lines of a key together and in order"
                )
            }
            part.offset = next.offset
        }
        if number == 1 { entries = LongStreamEntries() }
        part.elements = entries.restating(part.elements, of: type)
        next = Continuation(
            ordinal: record.ordinal + 1,
            key: record.key,
            type: type,
            number: number + 1,
            offset: part.offset + part.elements.count
        )
        return part
    }

    private static func read(_ array: JSONMember, _ type: KeyType) throws(JSONError) -> [ValueElement] {
        guard case .raw(let text) = array, let objects = try? JSONMember.objects(in: text) else {
            throw JSONError(what: #"'elements' must be an array of objects, such as [{"member":"a"}]"#)
        }
        guard objects.count <= LoadCommands.partElementsMax else {
            throw JSONError(
                what: "the line has \(objects.count) elements; split it into parts of at most "
                    + "\(LoadCommands.partElementsMax)"
            )
        }
        return try objects.map { (members) throws(JSONError) in try element(members, type) }
    }

    private static func element(_ members: Members, _ type: KeyType) throws(JSONError) -> ValueElement {
        var element = ValueElement(try bytes("member", members))
        if type.traits.hasValues { element.value = try bytes("value", members) }
        element.expiresAt = try ExpiryMember.read(members)
        guard element.expiresAt == 0 || type.traits.hasFields else {
            throw JSONError(what: "an element of a \(type.rawValue) cannot expire; move expiresAt next to 'key'")
        }
        if type.traits.hasScores {
            guard let score = members["score"].flatMap({ Double(text($0)) }), !score.isNaN else {
                throw JSONError(what: #"each element of a zset needs a 'score': a number, "inf" or "-inf""#)
            }
            element.score = score
        }
        return element
    }

    private static func bytes(_ name: String, _ members: Members) throws(JSONError) -> [UInt8] {
        if let plain = members[name] { return plain.bytes }
        guard let encoded = members[name + "64"], let data = Data(base64Encoded: Data(encoded.bytes)) else {
            throw JSONError(what: "each element needs '\(name)' as text, or '\(name)64' in base64")
        }
        return Array(data)
    }

    private static func text(_ member: JSONMember) -> String {
        String(decoding: member.bytes, as: UTF8.self)
    }
}
