import NIOEmbedded

extension RESPHarness {
    /// Sends commands as one pipeline, and returns the replies with spaces instead of line breaks.
    func pipeline(_ lines: String..., on other: EmbeddedChannel? = nil) throws -> String {
        Self.flattened(try send(lines.flatMap { encode(line: $0) }, on: other))
    }

    static func flattened(_ replies: String) -> String { replies.split(separator: "\r\n").joined(separator: " ") }
}
