import KVBase

/// The bytes that surround a string in its DUMP payload, so that a long string can be sent piece by piece.
package struct StringPayloadFrame: Sendable {
    /// The bytes before the string.
    package let head: [UInt8]
    /// The length of the whole payload.
    package let byteCount: Int
    private var checksum = CRC64()

    package init(length: Int) {
        var head = [RDBValueType.string.byte]
        head.append(length: UInt64(length))
        (self.head, byteCount) = (head, head.count + length + RDBFormat.payloadFooterBytes)
        checksum.add(head[...])
    }

    /// Takes note of the string's next bytes.
    package mutating func add(_ piece: ArraySlice<UInt8>) { checksum.add(piece) }

    /// The bytes after the string, once all its pieces were added.
    package var footer: [UInt8] {
        var (footer, checksum) = ([UInt8](), checksum)
        footer.append(littleEndian: RDBFormat.firstVersionWithDump)
        checksum.add(footer[...])
        footer.append(littleEndian: checksum.value)
        return footer
    }
}
