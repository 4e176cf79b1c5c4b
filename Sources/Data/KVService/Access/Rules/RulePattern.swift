import KVRequests

/// A compiled glob pattern for keys or channels.
struct RulePattern: Sendable {
    /// A class, so that the check of a prefix does not load the glob's arrays.
    private final class Glob: Sendable {
        let pattern: GlobPattern

        init(_ pattern: GlobPattern) { self.pattern = pattern }

        @inline(never)
        func matches(_ name: some Collection<UInt8>) -> Bool {
            name.withContiguousStorageIfAvailable { pattern.matches(UnsafeRawBufferPointer($0)) }
                ?? pattern.matches(Array(name))
        }
    }

    static let everything = [UInt8(ascii: "*")]

    let text: [UInt8]
    /// The literal prefix of every match.
    let prefix: [UInt8]
    /// Nil if the pattern matches every name that starts with `prefix`.
    private let glob: Glob?

    /// Returns nil if the pattern is too long.
    init?(_ text: [UInt8]) {
        guard let glob = try? GlobPattern(text) else { return nil }
        self.text = text
        prefix = glob.prefix
        self.glob = text == Self.text(forPrefix: glob.prefix) ? nil : Glob(glob)
    }

    /// Whether the pattern matches every name that starts with `prefix`.
    var isPrefix: Bool { glob == nil }

    func matches(_ name: some Collection<UInt8>) -> Bool {
        name.starts(with: prefix) && glob?.matches(name) != false
    }

    /// Whether the pattern matches a longer name that begins with `start`.
    func matchesSome(under start: [UInt8]) -> Bool {
        glob?.pattern.matchesSome(under: start) ?? zip(prefix, start).allSatisfy(==)
    }

    /// The pattern that matches the names with a prefix.
    static func text(forPrefix prefix: [UInt8]) -> [UInt8] {
        prefix.flatMap { "*?[]\\".utf8.contains($0) ? [UInt8(ascii: "\\"), $0] : [$0] } + everything
    }

    /// Whether a byte cannot be part of a rule, because it is white space or NUL.
    static func isSeparator(_ byte: UInt8) -> Bool { byte == 0 || byte == 0x20 || (0x09...0x0d).contains(byte) }

    /// Formats a pattern for use in a rule, replacing separators with `?`; only a grant's prefix can contain them.
    static func shown(_ text: [UInt8]) -> [UInt8] { text.map { isSeparator($0) ? UInt8(ascii: "?") : $0 } }
}
