import KVBase

/// Verifies a DUMP payload that arrives in pieces, and finds its version.
///
/// This must run before the value is decoded. The version is stored at the end, but it is needed to interpret the type
/// byte at the start.
package struct PayloadCheck {
    private var checksum = CRC64()
    /// The most recent bytes, which may turn out to be the footer.
    ///
    /// They have not been added to `checksum` yet.
    private var footer: [UInt8] = []
    /// The length of the value before the footer.
    package private(set) var valueBytes: UInt64 = 0

    package init() {}

    package mutating func add(_ piece: ArraySlice<UInt8>) {
        let tail = piece.suffix(RDBFormat.payloadFooterBytes)
        let kept = footer.suffix(RDBFormat.payloadFooterBytes - tail.count)
        for bytes in [footer.dropLast(kept.count), piece.dropLast(tail.count)] {
            checksum.add(bytes)
            valueBytes += UInt64(bytes.count)
        }
        footer = Array(kept) + tail
    }

    /// The payload's version; nil if the footer is incomplete or the checksum is wrong.
    package var version: RDBVersion? {
        func number(_ bytes: ArraySlice<UInt8>) -> UInt64 { bytes.reversed().reduce(0) { $0 << 8 | UInt64($1) } }
        guard footer.count == RDBFormat.payloadFooterBytes else { return nil }
        var checksum = checksum
        checksum.add(footer[..<2])
        return checksum.value == number(footer[2...]) ? RDBVersion(number: Int(number(footer[..<2]))) : nil
    }
}
