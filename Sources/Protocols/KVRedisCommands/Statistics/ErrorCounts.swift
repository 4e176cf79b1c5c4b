import KVBase
import NIOCore
import Synchronization

/// Counts a listener's error replies by their first word, for INFO errorstats.
final class ErrorCounts: Sendable {
    /// The maximum number of distinct error prefixes.
    ///
    /// Further prefixes are counted as `other`, because scripts can invent any number of them.
    private static let wordsMax = 128
    private let counts = Mutex<[String: UInt64]>([:])

    /// Counts the reply at `start` in `buffer` if it is an error.
    func count(_ buffer: ByteBuffer, from start: Int) {
        guard buffer.getInteger(at: start, as: UInt8.self) == UInt8(ascii: "-") else { return }
        let length = min(64, buffer.writerIndex - start)
        guard let bytes = buffer.getBytes(at: start, length: length) else { return }
        count(bytes.dropFirst().prefix { $0 > 0x20 })
    }

    /// Counts the reply at `start` if it is an error, and also the errors inside a transaction's reply.
    func count(_ buffer: ByteBuffer, from start: Int, _ capture: Capture?) {
        count(buffer, from: start)
        for offset in capture?.errorOffsets ?? [] { count(buffer, from: offset) }
    }

    /// Counts an error by its first word.
    func count(_ word: ArraySlice<UInt8>, times: UInt64 = 1) {
        // Replace the characters that parsers of INFO could treat as separators.
        let name = String(
            decoding: word.map { byte in
                let isPlain = (0x30...0x39).contains(byte) || (0x41...0x5a).contains(byte & 0xdf) || byte == 0x2d
                return isPlain ? byte : UInt8(ascii: "_")
            },
            as: UTF8.self
        )
        counts.withLock { counts in
            let isRoom = counts[name] != nil || counts.count < Self.wordsMax
            counts[isRoom ? name : "other", default: 0] += times
        }
    }

    func removeAll() { counts.withLock { $0 = [:] } }

    /// Each error prefix, such as `ERR`, with its count, in alphabetical order.
    var all: [(word: String, count: UInt64)] {
        counts.withLock { $0.map { ($0.key, $0.value) } }.ordered { $0.0 < $1.0 }
    }
}
