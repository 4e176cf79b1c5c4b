import KVBase

/// A string as its length and the ranges that are not zeros; tools hold a bitmap in this form.
package struct SparseString: Sendable, Equatable {
    package struct Piece: Sendable, Equatable {
        package let offset: Int
        package var bytes: [UInt8]

        var end: Int { offset + bytes.count }
    }

    /// The size of the pages that a cluster stores or leaves out.
    private static let pageBytes = 8 << 10
    /// The zeros of a string up to this length are not worth leaving out.
    package static let plainBytesMax = 64 << 10
    /// A field of BITFIELD may end eight bytes after the highest offset.
    static let lengthMax = Limits.stringBytesMax + 8

    /// The pieces are in order, do not overlap, and are not empty.
    package private(set) var pieces: [Piece] = []
    package private(set) var length = 0
    /// The total size of the pieces.
    package private(set) var byteCount = 0

    package init() {}

    package init(_ string: [UInt8]) { string.withUnsafeBytes { append($0, at: 0) } }

    /// Returns nil unless the string `isMostlyZeros`; it copies nothing in that case.
    package init?(ifMostlyZeros string: [UInt8]) {
        guard string.count > Self.plainBytesMax else { return nil }
        let ranges = string.withUnsafeBytes { $0.rangesWithoutZeros(pageBytes: Self.pageBytes) }
        (length, byteCount) = (string.count, ranges.reduce(0) { $0 + $1.count })
        guard isMostlyZeros else { return nil }
        pieces = ranges.map { Piece(offset: $0.lowerBound, bytes: Array(string[$0])) }
    }

    /// Whether leaving out the zeros saves half of a long string, or makes it fit into the default limit.
    package var isMostlyZeros: Bool {
        length > Self.plainBytesMax
            && (byteCount <= length / 2 || (byteCount..<length).contains(Limits.stringBytesDefault))
    }

    /// The size of the pages that the pieces touch, which the default limit counts.
    package var storedBytes: Int {
        var (count, next) = (0, 0)
        for piece in pieces {
            let end = (piece.end - 1) / Self.pageBytes + 1
            (count, next) = (count + end - max(next, piece.offset / Self.pageBytes), end)
        }
        return min(length, count * Self.pageBytes)
    }

    /// The string with its zeros.
    package var whole: [UInt8] {
        var string = [UInt8](repeating: 0, count: length)
        for piece in pieces { string.replaceSubrange(piece.offset..<piece.end, with: piece.bytes) }
        return string
    }

    /// Extends the string with zeros up to `offset`, and then with bytes.
    package mutating func append(_ bytes: UnsafeRawBufferPointer, at offset: Int) {
        extend(to: offset)
        for range in bytes.rangesWithoutZeros(pageBytes: Self.pageBytes) {
            let piece = Array(UnsafeRawBufferPointer(rebasing: bytes[range]))
            pieces.append(Piece(offset: offset + range.lowerBound, bytes: piece))
            byteCount += range.count
        }
        length += bytes.count
    }

    package mutating func extend(to end: Int) {
        precondition(end >= length, "a string of \(length) bytes cannot end at \(end)")
        length = end
    }

    /// Shortens the string to `start` bytes, and returns the others with their zeros.
    mutating func removeSuffix(from start: Int) -> [UInt8] {
        var suffix = [UInt8](repeating: 0, count: length - start)
        while let last = pieces.last, last.end > start {
            let count = min(last.bytes.count, last.end - start)
            suffix.replaceSubrange(last.end - start - count..<last.end - start, with: last.bytes.suffix(count))
            byteCount -= count
            if count == last.bytes.count {
                pieces.removeLast()
            } else {
                pieces[pieces.count - 1].bytes.removeLast(count)
            }
        }
        length = start
        return suffix
    }

    package func checksum(after seed: UInt32) -> UInt32 {
        pieces.reduce(CRC32C.checksum(of: UInt64(length), seed: seed)) {
            CRC32C.checksum($1.bytes, seed: CRC32C.checksum(of: UInt64($1.offset), seed: $0))
        }
    }
}
