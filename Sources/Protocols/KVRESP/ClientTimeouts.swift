import KVRedisCommands
import KVTelemetry
import NIOCore

/// How long a client may stay idle, take to send a command, or leave replies unread; in nanoseconds, 0 for no limit.
struct ClientTimeouts {
    let idle: UInt64
    let command: UInt64
    let write: UInt64

    init(_ settings: RESPSettings) {
        idle = Self.nanoseconds(settings.idleTimeout)
        command = Self.nanoseconds(settings.commandTimeout)
        write = Self.nanoseconds(settings.writeTimeout)
    }

    /// How often to check: a quarter of the shortest timeout, but at least 20 ms; nil if there are no timeouts.
    var interval: TimeAmount? {
        [idle, command, write].filter { $0 > 0 }.min().map { .nanoseconds(Int64(max(20_000_000, $0 / 4))) }
    }

    /// Checks every connection on its own event loop, and closes those that have timed out.
    func enforce(on shared: RESPShared) {
        for sessions in Dictionary(grouping: shared.sessions, by: { ObjectIdentifier($0.eventLoop) }).values {
            sessions[0].eventLoop.execute {
                let now = NIODeadline.now().uptimeNanoseconds
                for case let connection as RESPConnection in sessions.compactMap(\.transport) {
                    guard let reason = connection.exceededTimeout(self, now: now) else { continue }
                    shared.timeouts[reason]?.add()
                    if reason == "slow_reader" {
                        connection.session.closeSlowReader(because: "resp.write_timeout has passed")
                    } else {
                        connection.close()
                    }
                }
            }
        }
    }

    /// Returns the timeout's metric label if the client has stopped reading for too long; otherwise nil.
    func exceeded(stalledFor time: UInt64) -> String? { write > 0 && time >= write ? "slow_reader" : nil }

    /// Returns the timeout's metric label if the client has gone too long without completing a command; otherwise nil.
    func exceeded(by activity: ClientActivity, lastStallAt: UInt64, now: UInt64) -> String? {
        guard !activity.isWaiting else { return nil }
        func elapsed(since start: UInt64) -> UInt64 { now - min(now, max(start, activity.answeredAt, lastStallAt)) }
        if let start = activity.incompleteSince {
            return command > 0 && elapsed(since: start) >= command ? "slow_command" : nil
        }
        // A subscriber, or a client that reads from its own cache, has no reason to send anything.
        if activity.expectsPushes { return nil }
        return idle > 0 && elapsed(since: activity.commandAt) >= idle ? "idle" : nil
    }

    private static func nanoseconds(_ duration: Duration) -> UInt64 {
        let (seconds, attoseconds) = duration.components
        return seconds < 0 ? 0 : UInt64(seconds) * 1_000_000_000 + UInt64(max(0, attoseconds) / 1_000_000_000)
    }
}

/// Measures how long a client has left its full socket unread.
///
/// Times are nanoseconds of uptime.
struct WriteProgress {
    /// When a check last found the socket full.
    private(set) var lastStallAt: UInt64 = 0
    private var stall: (since: UInt64, transferred: Int)?

    mutating func noteWritable() { stall = nil }

    /// Records that the socket is full, and returns how long the client has made no progress.
    ///
    /// The time restarts whenever `transferred` changes, so a slow reader does not time out.
    mutating func noteStall(transferred: Int, now: UInt64) -> UInt64 {
        let since = stall.map { transferred != $0.transferred ? now : $0.since } ?? now
        (stall, lastStallAt) = ((since, transferred), now)
        return now - since
    }
}
