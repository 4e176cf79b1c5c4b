/// Verifies a DUMP payload that arrives in pieces, and finds its version.
///
/// The version is at the end, but decides what the first byte means. So this must run before the value is decoded.
package struct PayloadCheck {
    private var checksum = CRC64()
    /// The last bytes so far, which `checksum` does not cover.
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
