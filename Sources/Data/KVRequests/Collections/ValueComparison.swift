/// How SET and DELEX compare a stored string with their operand.
package enum ValueComparison: Sendable {
    /// IFEQ.
    case equal
    /// IFNE.
    case different
    /// IFDEQ.
    case equalDigest
    /// IFDNE.
    case differentDigest

    /// Parses an option; nil if the word names no comparison.
    package init?(_ word: UnsafeRawBufferPointer) {
        if isWord(word, "IFEQ") {
            self = .equal
        } else if isWord(word, "IFNE") {
            self = .different
        } else if isWord(word, "IFDEQ") {
            self = .equalDigest
        } else if isWord(word, "IFDNE") {
            self = .differentDigest
        } else {
            return nil
        }
    }

    /// Whether the operand is a result of DIGEST, rather than a value.
    package var usesDigest: Bool { self == .equalDigest || self == .differentDigest }

    /// Whether the condition holds if the operand does not match, or if the key is absent.
    package var isNegated: Bool { self == .different || self == .differentDigest }
}
