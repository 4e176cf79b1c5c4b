import KVBase

/// Limits the memory of the messages that the clients of watch streams have not read yet.
struct UnreadMessages {
    private struct Stream {
        var bytes = 0
        /// The numbers of messages sent and of ticks elapsed since the client last read.
        var messageCount = 0
        var tickCount = 0
    }

    /// The limit on `messageCount`, which is needed because replies to requests cannot be paused like events.
    private static let messagesMax = 2 * WatchHub.watchesMax
    private static let ticksMax = 3

    private let streamBytesMax: Int
    private let totalBytesMax: Int
    private var streams: [Int: Stream] = [:]
    private var totalBytes = 0

    init(streamBytesMax: Int) { (self.streamBytesMax, totalBytesMax) = (streamBytesMax, 64 * streamBytesMax) }

    /// Whether a stream may be sent more events.
    ///
    /// Once half of the total limit is in use, only streams with almost no unread bytes qualify.
    func hasRoom(_ stream: Int) -> Bool {
        let bytesMax = totalBytes < totalBytesMax / 2 ? streamBytesMax : streamBytesMax / 256
        return totalBytes < totalBytesMax && streams[stream]?.bytes ?? 0 <= bytesMax
    }

    mutating func sent(bytes: Int, to stream: Int) {
        streams[stream, default: Stream()].bytes += bytes
        streams[stream]?.messageCount += 1
        totalBytes += bytes
    }

    mutating func read(bytes: Int, of stream: Int) {
        guard let before = streams[stream]?.bytes else { return }
        streams[stream] = bytes < before ? Stream(bytes: before - bytes) : nil
        totalBytes -= min(bytes, before)
    }

    /// Returns the streams to close, because their clients do not read and the memory is needed.
    mutating func tick() -> [Int] {
        streams = streams.mapValues {
            Stream(bytes: $0.bytes, messageCount: $0.messageCount, tickCount: $0.tickCount + 1)
        }
        return streams.filter { _, stream in
            let blocksOthers = totalBytes >= totalBytesMax && stream.bytes > 0 && stream.tickCount > Self.ticksMax
            return blocksOthers || stream.messageCount > Self.messagesMax
        }.keys.ordered()
    }
}
