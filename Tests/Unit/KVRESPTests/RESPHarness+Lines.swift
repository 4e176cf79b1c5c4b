import NIOEmbedded

extension RESPHarness {
    /// Sends command lines as one pipeline; in the replies, spaces stand for the ends of lines.
    func pipeline(_ lines: String..., on other: EmbeddedChannel? = nil) throws -> String {
        Self.flattened(try send(lines.flatMap { encode(line: $0) }, on: other))
    }

    static func flattened(_ replies: String) -> String { replies.split(separator: "\r\n").joined(separator: " ") }
}
