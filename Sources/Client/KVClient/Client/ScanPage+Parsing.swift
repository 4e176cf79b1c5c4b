import KVBase
import KVJSON

// `JSONDecoder` would take most of an export's processor time.

extension ScanPage {
    /// Parses the JSON of `GET /v1/kv`, whose keys and values are in base64.
    ///
    /// Nodes of other versions may omit or add members. Numbers and strings are interchangeable.
    init(parsing body: [UInt8]) throws(JSONError) {
        var rows: [Row]?
        var (cursor, position): (String?, String?)
        var scanner = JSONScanner(body[...], .lenient)
        try scanner.forEachMember { (scanner, name) throws(JSONError) in
            if name.equals("items") {
                var items: [Row] = []
                try scanner.forEachElement { (scanner) throws(JSONError) in
                    items.append(try scanner.row())
                }
                rows = items
            } else if name.equals("cursor") {
                cursor = try scanner.text()
            } else if name.equals("position") {
                position = try scanner.text()
            } else {
                try scanner.skipValue()
            }
        }
        try scanner.expectEnd()
        guard let rows else { throw .init(what: "'items' is missing") }
        self.init(rows: rows, cursor: cursor?.isEmpty == true ? nil : cursor)
        self.position = position.map(ChangePosition.init)
    }
}

extension JSONScanner {
    fileprivate mutating func row() throws(JSONError) -> ScanPage.Row {
        var row = ScanPage.Row(key: [], value: [])
        var hasKey = false
        try forEachMember { (scanner, name) throws(JSONError) in
            if name.equals("key") {
                (row.key, hasKey) = (try scanner.base64(), true)
            } else if name.equals("value"), scanner.peek() != "n" {
                row.value = try scanner.base64()
            } else if name.equals("version") {
                row.version = try scanner.text().flatMap { UInt64($0) } ?? 0
            } else if name.equals("expiresAt") {
                row.expiresAt = try scanner.text().flatMap { UInt64($0) } ?? 0
            } else if name.equals("omittedValueBytes") {
                row.omittedValueBytes = try scanner.text().flatMap { Int($0) } ?? 0
            } else if name.equals("type") {
                row.type = try scanner.keyType()
            } else {
                try scanner.skipValue()
            }
        }
        guard hasKey else { throw JSONError(what: "an item has no key") }
        return row
    }

    private mutating func base64() throws(JSONError) -> [UInt8] {
        guard let bytes = Base64.decode(utf8: try string()) else { throw JSONError(what: "invalid base64") }
        return bytes
    }

    /// Reads a string or an unsigned integer; any other value counts as missing.
    fileprivate mutating func text() throws(JSONError) -> String? {
        if peek() == "\"" { return String(decoding: try string(), as: UTF8.self) }
        let text = String(decoding: try rawValue(), as: UTF8.self)
        return UInt64(text) == nil ? nil : text
    }

    /// An unknown type is an error, because its value would look like an empty string.
    private mutating func keyType() throws(JSONError) -> KeyType {
        let name = String(decoding: try string(), as: UTF8.self)
        if name == "longString" { return .string }
        guard let type = KeyType(rawValue: name) else { throw JSONError(what: KeyType.fault(ofUnknown: name)) }
        return type
    }
}

extension ArraySlice<UInt8> {
    @inline(__always)
    fileprivate func equals(_ word: StaticString) -> Bool {
        count == word.utf8CodeUnitCount && word.withUTF8Buffer { elementsEqual($0) }
    }
}
