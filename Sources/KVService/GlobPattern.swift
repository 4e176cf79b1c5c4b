/// A Redis glob: `*`, `?`, `[abc]`, `[a-z]`, `[^…]`, `\` escapes.
package struct GlobPattern: Sendable {
    /// How long one may be: each key is held against it, byte by byte from each star on.
    package static let bytesMax = 1_024

    private let pattern: [UInt8]
    /// What every match starts with.
    package let prefix: [UInt8]

    /// - Throws: where it is longer than `bytesMax`.
    package init(_ pattern: [UInt8]) throws(ServiceError) {
        guard pattern.count <= Self.bytesMax else {
            throw ServiceError(.tooLarge, "the pattern has \(pattern.count) bytes; the limit is \(Self.bytesMax)")
        }
        self.pattern = pattern
        var prefix: [UInt8] = []
        var index = 0
        loop: while index < pattern.count {
            switch pattern[index] {
            case UInt8(ascii: "*"), UInt8(ascii: "?"), UInt8(ascii: "["): break loop
            case UInt8(ascii: "\\") where index + 1 < pattern.count:
                prefix.append(pattern[index + 1])
                index += 2
            default:
                prefix.append(pattern[index])
                index += 1
            }
        }
        self.prefix = prefix
    }

    package var byteCount: Int { pattern.count }

    /// Whether it matches all of `text`.
    /// - Complexity: O(pattern × text): a star is tried again only from the last one, never all of them.
    package func matches(_ text: [UInt8]) -> Bool {
        var position = 0
        var index = 0
        var star: (pattern: Int, text: Int)?
        while index < text.count {
            if position < pattern.count, pattern[position] == UInt8(ascii: "*") {
                position += 1
                star = (position, index)
            } else if let next = matchOne(text[index], at: position) {
                position = next
                index += 1
            } else if let last = star {
                star = (last.pattern, last.text + 1)
                position = last.pattern
                index = last.text + 1
            } else {
                return false
            }
        }
        while position < pattern.count, pattern[position] == UInt8(ascii: "*") { position += 1 }
        return position == pattern.count
    }

    /// Matches one byte against the element at `position`.
    /// - Returns: the position of the next element, or nil.
    private func matchOne(_ byte: UInt8, at position: Int) -> Int? {
        guard position < pattern.count else { return nil }
        switch pattern[position] {
        case UInt8(ascii: "?"): return position + 1
        case UInt8(ascii: "["): return matchClass(byte, from: position + 1)
        case UInt8(ascii: "\\") where position + 1 < pattern.count:
            return pattern[position + 1] == byte ? position + 2 : nil
        default: return pattern[position] == byte ? position + 1 : nil
        }
    }

    private func matchClass(_ byte: UInt8, from start: Int) -> Int? {
        var position = start
        let isNegated = position < pattern.count && pattern[position] == UInt8(ascii: "^")
        if isNegated { position += 1 }
        var isIn = false
        while position < pattern.count, pattern[position] != UInt8(ascii: "]") {
            if pattern[position] == UInt8(ascii: "\\"), position + 1 < pattern.count { position += 1 }
            var low = pattern[position]
            var high = low
            if position + 2 < pattern.count, pattern[position + 1] == UInt8(ascii: "-") {
                high = pattern[position + 2]
                if low > high { swap(&low, &high) }
                position += 2
            }
            if byte >= low && byte <= high { isIn = true }
            position += 1
        }
        // A class that is not closed ends with the pattern, as in Redis.
        return isIn != isNegated ? min(position + 1, pattern.count) : nil
    }
}
