import KVBase
import KVCollections
import KVRequests

extension TableCollection {
    /// Opens a string in pages, after checking that all its pages can be read.
    func intactString() throws -> StringContents {
        let string = try StringContents(key[...], row, on: self)
        try string.forEachPiece { _ in }
        return string
    }
}

extension StringHeader {
    /// Describes the header, both as JSON fields and as text.
    var description: (fields: [(String, JSONValue)], text: String) {
        (
            [
                ("collection", .number(id)), ("length", .count(length)), ("pageBytes", .count(pageSize.bytes)),
                ("storedPages", .count(pageCount)),
            ],
            " long string of \(length) bytes, in \(SSTDump.count(pageCount, "page")) of collection \(id)"
        )
    }
}

extension [UInt8] {
    /// Whether this stored key holds a value that a client is still sending, which is not part of the data.
    package var isUploadKey: Bool { withUnsafeBytes(UploadedValue.isTemporary) }
}
