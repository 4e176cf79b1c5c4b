import KVTelemetry
package import Logging
package import NIOCore
import Synchronization

/// Logs client mistakes that cannot be reported to the client, each message at most once a minute.
package final class ClientNotices: Sendable {
    private static let silence = TimeAmount.minutes(1)

    private let logger: Logger
    private let loggedAt = Mutex<[String: NIODeadline]>([:])

    package init(_ logger: Logger) { self.logger = logger }

    /// Logs `text`, unless it was logged within the last minute.
    ///
    /// Each distinct `text` stays in memory, so it must come from a fixed set; `error` may vary.
    package func log(_ text: String, from client: SocketAddress?, error: String? = nil, level: Logger.Level = .notice) {
        let now = NIODeadline.now()
        let isDue = loggedAt.withLock { loggedAt in
            if let last = loggedAt[text], now - last < Self.silence { return false }
            loggedAt[text] = now
            return true
        }
        guard isDue else { return }
        var metadata = Logger.Metadata.keys([.address: client?.ipAddress ?? "?"])
        metadata[LogKey.error.rawValue] = error.map { .string($0) }
        logger.log(level: level, "\(text)", metadata: metadata)
    }
}
