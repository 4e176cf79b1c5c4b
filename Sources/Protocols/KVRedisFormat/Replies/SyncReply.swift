/// A master's answer to PSYNC.
package enum SyncReply: Equatable, Sendable {
    /// A snapshot follows, and then the replication stream from this offset.
    case full(id: String, offset: UInt64)
    /// The stream continues where the replica asked; servers before Redis 4 name no id.
    case continues(id: String?)

    /// Parses a status line; nil if it is malformed.
    package init?(_ line: [UInt8]) {
        let words = line.split(separator: UInt8(ascii: " ")).map { String(decoding: $0, as: UTF8.self) }
        if words.first == "CONTINUE" {
            self = .continues(id: words.dropFirst().first)
            return
        }
        guard words.count == 3, words[0] == "FULLRESYNC", let offset = UInt64(words[2]), offset < 1 << 63 else {
            return nil
        }
        self = .full(id: words[1], offset: offset)
    }
}
