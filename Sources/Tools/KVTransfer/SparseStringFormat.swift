import KVBase
import KVClient
import KVJSON

// A string without its zeros, in an exported file. docs/formats/export.md
//
//   JSON   "length":LENGTH,"ranges":[{"offset":OFFSET,"value64":"BASE64"},…]
//   TSV    base64:@LENGTH,OFFSET:BASE64,…

extension SparseString {
    /// Base64 has no `@`, so no other column begins like this.
    static let columnMark = base64Mark + [UInt8(ascii: "@")]

    func write(to json: inout JSONText) {
        json.field("length", length)
        json.field("ranges", objects: pieces) { json, piece in
            json.field("offset", piece.offset)
            json.field("value64", base64: piece.bytes)
        }
    }

    func appendColumn(to out: inout [UInt8]) {
        out += Self.columnMark + String(length).utf8
        for piece in pieces {
            out += ",\(piece.offset):".utf8
            Base64.append(piece.bytes, to: &out)
        }
    }

    /// Parses a column that starts with `columnMark`; nil if it is malformed.
    init?(column: ArraySlice<UInt8>) {
        self.init()
        let fields = column.dropFirst(Self.columnMark.count).split(
            separator: UInt8(ascii: ","),
            omittingEmptySubsequences: false
        )
        guard let total = Self.number(fields[0]) else { return nil }
        for field in fields.dropFirst() {
            let halves = field.split(separator: UInt8(ascii: ":"))
            guard halves.count == 2, append(base64: halves[1], at: halves[0], within: total) else { return nil }
        }
        extend(to: total)
    }
}
