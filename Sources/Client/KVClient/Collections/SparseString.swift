import Glibc
import KVBase

/// The parts of a very long string that are not zeros.
///
/// By default a cluster refuses a SET of over 128 MiB, but stores a string of up to 512 MiB if most of its pages are
/// zeros. Such a string, typically a bitmap, is written with SETRANGE.
package struct SparseString {
    /// The size of the pages that a cluster stores or leaves out.
    private static let pageBytes = 8 << 10
    private static let rangeBytesMax = 1 << 20

    /// The ranges to write, in order; the last one reaches the end of the string.
    private(set) var ranges: [Range<Int>] = []
    /// The size of the pages that are not all zeros, which the default limit counts.
    package private(set) var storedBytes = 0

    /// Returns nil unless the string is longer than `limit`, and its stored pages are not.
    package init?(_ string: [UInt8], limit: Int = Limits.stringBytesDefault) {
        guard string.count > limit else { return nil }
        let zeros = [UInt8](repeating: 0, count: Self.pageBytes)
        for start in stride(from: 0, to: string.count, by: Self.pageBytes) {
            let page = start..<min(string.count, start + Self.pageBytes)
            let isZero = string[page].withUnsafeBytes { $0.baseAddress.map { memcmp($0, zeros, page.count) } == 0 }
            guard !isZero else { continue }
            storedBytes += Self.pageBytes
            guard storedBytes <= limit else { return nil }
            let (first, last) = (string[page].firstIndex { $0 != 0 }, string[page].lastIndex { $0 != 0 })
            add((first ?? start)..<(last ?? start) + 1)
        }
        if ranges.last?.upperBound != string.count { add(string.count - 1..<string.count) }
    }

    private mutating func add(_ range: Range<Int>) {
        // A short gap costs less than another command.
        guard let last = ranges.last, range.lowerBound - last.upperBound < 256, last.count < Self.rangeBytesMax else {
            return ranges.append(range)
        }
        ranges[ranges.count - 1] = last.lowerBound..<range.upperBound
    }
}
