package import KVJSON

/// The value of a member in a line of JSON; numbers and nested values keep their original text.
package enum JSONMember: Equatable {
    /// A string, its escapes resolved.
    case string([UInt8])
    /// Anything else, as written.
    case raw([UInt8])

    package var bytes: [UInt8] {
        switch self {
        case .string(let text), .raw(let text): text
        }
    }

    /// Parses a line as a JSON object.
    ///
    /// If a name occurs twice, the last value wins.
    package static func all(in line: ArraySlice<UInt8>) throws(JSONError) -> [String: JSONMember] {
        guard String(validating: line, as: UTF8.self) != nil else { throw JSONError(what: "invalid UTF-8") }
        var scanner = JSONScanner(line, .lenient)
        let members = try scanner.members()
        try scanner.expectEnd()
        return members
    }

    /// Parses the raw text of an array of objects, and returns each object's members.
    package static func objects(in array: [UInt8]) throws(JSONError) -> [[String: JSONMember]] {
        var scanner = JSONScanner(array[...], .lenient)
        var objects: [[String: JSONMember]] = []
        try scanner.forEachElement { (scanner) throws(JSONError) in objects.append(try scanner.members()) }
        return objects
    }
}

extension JSONScanner {
    fileprivate mutating func members() throws(JSONError) -> [String: JSONMember] {
        var members: [String: JSONMember] = [:]
        try forEachMember { (scanner, name) throws(JSONError) in
            members[String(decoding: name, as: UTF8.self)] =
                scanner.peek() == "\"" ? .string(Array(try scanner.string())) : .raw(Array(try scanner.rawValue()))
        }
        return members
    }
}
