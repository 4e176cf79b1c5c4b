/// A DUMP payload that is collected in pieces, and then decoded one part at a time.
///
/// Decoding cannot begin earlier, because the version at the payload's end decides what its first byte means.
package final class LongPayload {
    private static let pieceBytes = 256 << 10

    /// The pieces are reversed when decoding begins.
    private var pieces: [[UInt8]] = []
    private var check = PayloadCheck()
    private var reader: RDBReader?
    /// The size of the pieces that the decoder has not taken.
    package private(set) var byteCount = 0

    package init() {}

    /// Whether the first byte of a payload rules out a string.
    package static func holdsCollection(_ head: UnsafeRawBufferPointer) -> Bool {
        guard let first = head.first else { return false }
        return first != RDBValueType.string.byte && RDBOpcode(rawValue: first) == nil
    }

    package func append(_ bytes: UnsafeRawBufferPointer) {
        precondition(reader == nil, "a payload grows while it is decoded")
        var rest = bytes[...]
        while !rest.isEmpty {
            if pieces.last?.count ?? Self.pieceBytes == Self.pieceBytes {
                pieces.append([])
                pieces[pieces.count - 1].reserveCapacity(Self.pieceBytes)
            }
            let (last, start) = (pieces.count - 1, pieces[pieces.count - 1].count)
            pieces[last] += UnsafeRawBufferPointer(rebasing: rest.prefix(Self.pieceBytes - start))
            check.add(pieces[last][start...])
            rest = rest.dropFirst(Self.pieceBytes - start)
        }
        byteCount += bytes.count
    }

    /// Decodes the next elements and frees their bytes; do not call it after the last part or an error.
    package func nextPart() throws(DumpPayload.Failure) -> RDBPart {
        if reader == nil {
            guard let version = check.version else { throw .wrongVersionOrChecksum }
            pieces.reverse()
            reader = RDBReader(payloadOf: RedisKey([]), version: version) { [unowned self] in
                byteCount -= pieces.last?.count ?? 0
                return pieces.popLast() ?? []
            }
        }
        guard let part = try reader?.nextPart(ofValueBytes: check.valueBytes) else { throw .badData }
        return part
    }
}
