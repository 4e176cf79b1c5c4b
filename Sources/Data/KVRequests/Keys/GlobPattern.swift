/// A Redis glob: `*`, `?`, `[abc]`, `[a-z]`, `[^…]`, `\` escapes.
package struct GlobPattern: Sendable {
    /// The maximum length of a pattern, in bytes.
    package static let bytesMax = 1_024

    /// Matches one byte.
    private enum Element {
        case byte(UInt8)
        case any
        /// Matches one byte from a character class, which is given as an index into `classes`.
        case among(UInt16)
    }

    /// A set of byte values, stored as a 256-bit bitmap.
    private typealias ByteSet = SIMD4<UInt64>

    private var elements: [Element] = []
    private var classes: [ByteSet] = []
    /// The positions of the `*` wildcards, as indexes into `elements`.
    ///
    /// Consecutive wildcards are recorded only once.
    private var stars: [UInt16] = []
    /// The literal prefix of every match.
    package private(set) var prefix: [UInt8] = []
    package let byteCount: Int

    /// Compiles a glob pattern.
    ///
    /// - Throws: if the pattern is longer than `bytesMax`.
    package init(_ pattern: [UInt8]) throws(ServiceError) {
        guard pattern.count <= Self.bytesMax else {
            throw ServiceError(.tooLarge, "the pattern has \(pattern.count) bytes; the limit is \(Self.bytesMax)")
        }
        byteCount = pattern.count
        var rest = pattern[...]
        while let byte = rest.popFirst() {
            switch byte {
            case UInt8(ascii: "*"): if stars.last != UInt16(elements.count) { stars.append(UInt16(elements.count)) }
            case UInt8(ascii: "?"): elements.append(.any)
            case UInt8(ascii: "["):
                elements.append(.among(UInt16(classes.count)))
                classes.append(Self.readClass(&rest))
            default:
                let literal = byte == UInt8(ascii: "\\") ? rest.popFirst() ?? byte : byte
                if stars.isEmpty, prefix.count == elements.count { prefix.append(literal) }
                elements.append(.byte(literal))
            }
        }
    }

    /// Parses a `[…]` class.
    ///
    /// Without a closing bracket, the class extends to the end of the pattern, as in Redis.
    private static func readClass(_ rest: inout ArraySlice<UInt8>) -> ByteSet {
        let isNegated = rest.first == UInt8(ascii: "^")
        if isNegated { rest.removeFirst() }
        var set = ByteSet.zero
        while let byte = rest.popFirst(), byte != UInt8(ascii: "]") {
            let first = byte == UInt8(ascii: "\\") ? rest.popFirst() ?? byte : byte
            var last = first
            if rest.count >= 2, rest.first == UInt8(ascii: "-") {
                rest.removeFirst()
                last = rest.removeFirst()
            }
            for member in min(first, last)...max(first, last) { set[Int(member >> 6)] |= 1 << UInt64(member & 63) }
        }
        return isNegated ? ~set : set
    }

    package func matches(_ text: [UInt8]) -> Bool { text.withUnsafeBytes { matches($0) } }

    /// Whether the pattern matches all of `text`.
    ///
    /// - Complexity: O(text × pattern / 64), plus O(pattern) for each distinct byte of the text.
    package func matches(_ text: UnsafeRawBufferPointer) -> Bool {
        guard text.count >= elements.count else { return false }
        guard let first = stars.first, let last = stars.last else {
            return text.count == elements.count && agreement(of: elements.indices, text, at: 0) == text.count
        }
        let (head, tail) = (0..<Int(first), Int(last)..<elements.count)
        var (start, end) = (head.count, text.count - tail.count)
        guard agreement(of: head, text, at: 0) == head.count, agreement(of: tail, text, at: end) == tail.count else {
            return false
        }
        for (from, to) in zip(stars, stars.dropFirst()) {
            guard let next = search(Int(from)..<Int(to), text, in: start..<end) else { return false }
            start = next
        }
        return true
    }

    /// Whether the pattern matches a longer text that begins with `start`.
    package func matchesSome(under start: [UInt8]) -> Bool {
        guard !stars.isEmpty || elements.count > start.count else { return false }
        let count = min(start.count, stars.first.map { Int($0) } ?? elements.count)
        return start.withUnsafeBytes { agreement(of: 0..<count, $0, at: 0) } == count
    }

    private func accepts(_ byte: UInt8, at index: Int) -> Bool {
        switch elements[index] {
        case .byte(let wanted): byte == wanted
        case .any: true
        case .among(let number): classes[Int(number)][Int(byte >> 6)] >> UInt64(byte & 63) & 1 != 0
        }
    }

    /// The number of leading elements of `run` that match the text at `start`.
    private func agreement(of run: Range<Int>, _ text: UnsafeRawBufferPointer, at start: Int) -> Int {
        var count = 0
        while count < run.count, accepts(text[start + count], at: run.lowerBound + count) { count += 1 }
        return count
    }

    /// Searches the text for the pattern elements in `run`, and returns the offset just past the first match.
    private func search(_ run: Range<Int>, _ text: UnsafeRawBufferPointer, in range: Range<Int>) -> Int? {
        var (start, wasted) = (range.lowerBound, 0)
        while start + run.count <= range.upperBound {
            let count = agreement(of: run, text, at: start)
            if count == run.count { return start + count }
            (start, wasted) = (start + 1, wasted + count)
            if wasted > 256 + 4 * (start - range.lowerBound) {
                return searchByBits(run, text[start..<range.upperBound])
            }
        }
        return nil
    }

    /// Searches with the shift-and algorithm, which stays fast on text with many near matches.
    ///
    /// Bit i of `state` is set if the first i + 1 elements match the text that ends at the current byte.
    private func searchByBits(_ run: Range<Int>, _ text: Slice<UnsafeRawBufferPointer>) -> Int? {
        let wordCount = (run.count + 63) / 64
        var state = [UInt64](repeating: 0, count: wordCount)
        var (masks, offsets) = ([UInt64](), [Int](repeating: -1, count: 256))
        for (index, byte) in zip(text.indices, text) {
            if offsets[Int(byte)] < 0 {
                offsets[Int(byte)] = masks.count
                masks += repeatElement(0, count: wordCount)
                for bit in 0..<run.count where accepts(byte, at: run.lowerBound + bit) {
                    masks[offsets[Int(byte)] + bit / 64] |= 1 << UInt64(bit % 64)
                }
            }
            var carry: UInt64 = 1
            for word in 0..<wordCount {
                let before = state[word]
                state[word] = (before << 1 | carry) & masks[offsets[Int(byte)] + word]
                carry = before >> 63
            }
            if state[wordCount - 1] >> UInt64((run.count - 1) % 64) != 0 { return index + 1 }
        }
        return nil
    }
}
