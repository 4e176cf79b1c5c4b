package import KVBase

// The cursors and notices of open answers. docs/formats/peer-call.md

/// Divides a cursor into the id of its answer and a position in that answer.
///
/// A group read's cursor is negative, and its low 24 bits are the position of the next read. Any other cursor is positive, and
/// its low 8 bits count the parts, wrapping around.
enum AnswerCursor {
    private static func mask(of cursor: Int64) -> Int64 { cursor < 0 ? 0xff_ffff : 0xff }

    static func id(of cursor: Int64) -> Int64 { cursor & ~mask(of: cursor) }
    static func position(of cursor: Int64) -> Int { Int(cursor & mask(of: cursor)) }
    static func make(_ id: Int64, position: Int) -> Int64 { id | (Int64(position) & mask(of: id)) }

    static func makeID(random: UInt64, isOfGroupRead: Bool) -> Int64 {
        id(of: isOfGroupRead ? Int64(bitPattern: random) | .min : Int64(random >> 1))
    }
}

/// Tells a node which of its answers the sender still needs, and which it has finished with.
package struct AnswerNotice: Equatable, Sendable {
    package var renewed: [Int64]
    package var released: [Int64]

    package init(renewed: [Int64] = [], released: [Int64] = []) { (self.renewed, self.released) = (renewed, released) }

    package init(decoding payload: [UInt8]) throws(DecodingError) {
        self = try ByteReader.decode(payload) { reader throws(DecodingError) -> AnswerNotice in
            AnswerNotice(renewed: try Self.readIDs(&reader), released: try Self.readIDs(&reader))
        }
    }

    private static func readIDs(_ reader: inout ByteReader) throws(DecodingError) -> [Int64] {
        var ids: [Int64] = []
        for _ in 0..<(try reader.readVarint()) { ids.append(try reader.readLittleEndian()) }
        return ids
    }

    package var encoded: [UInt8] {
        var payload: [UInt8] = []
        for ids in [renewed, released] {
            payload.append(varint: UInt64(ids.count))
            for id in ids { payload.append(littleEndian: id) }
        }
        return payload
    }
}
