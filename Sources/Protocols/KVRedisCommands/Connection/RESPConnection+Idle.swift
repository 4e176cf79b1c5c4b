import NIOCore
import Synchronization

// Who says nothing, says something slowly, or does not listen, does not stay.

/// When a client last did something, in nanoseconds of the loop's clock.
struct ClientActivity {
    /// When a whole command was last taken; at first when it connected.
    var commandAt: UInt64 = 0
    /// When it last got output; the time until then was spent waiting, not idling.
    var answeredAt: UInt64 = 0
    /// Since when a command is there in part; nil where none is.
    var partSince: UInt64?
    /// Since when none of its replies could be written; nil while they can.
    var stalledSince: UInt64?
    /// How many bytes waited for it when that was looked at last.
    var bytesWaiting = Int.max
}

/// What a client may take its time for, in nanoseconds; 0 for as long as it likes.
struct PatienceLimits {
    let idle: UInt64
    let command: UInt64
    let write: UInt64

    init(_ settings: RESPSettings) {
        idle = Self.nanoseconds(settings.idleTimeout)
        command = Self.nanoseconds(settings.commandTimeout)
        write = Self.nanoseconds(settings.writeTimeout)
    }

    /// How often to look: a client is let go at most a quarter of the shortest limit late; nil where nothing is limited.
    var interval: TimeAmount? {
        [idle, command, write].filter { $0 > 0 }.min().map { .nanoseconds(Int64(max(20_000_000, $0 / 4))) }
    }

    private static func nanoseconds(_ duration: Duration) -> UInt64 {
        let (seconds, attoseconds) = duration.components
        return seconds < 0 ? 0 : UInt64(seconds) * 1_000_000_000 + UInt64(max(0, attoseconds) / 1_000_000_000)
    }
}

extension RESPConnection {
    /// Why the client is to be let go, as metrics know it; nil where it may stay.
    ///
    /// On the loop. A client that waits for an answer is never too slow: the node is.
    func impatience(_ limits: PatienceLimits, now: UInt64) -> String? {
        guard let channel = channel, channel.isActive else { return nil }
        guard channel.isWritable, ending != .flushing else {
            let waiting = (try? channel.syncOptions?.getOption(.bufferedWritableBytes)) ?? Int.max
            // Who reads slowly does read.
            let since = waiting < activity.bytesWaiting ? now : activity.stalledSince ?? now
            (activity.stalledSince, activity.bytesWaiting) = (since, waiting)
            activity.answeredAt = now
            return limits.write > 0 && now - since >= limits.write ? "slow_reader" : nil
        }
        (activity.stalledSince, activity.bytesWaiting) = (nil, Int.max)
        guard !isWaitedFor else { return nil }
        if hasPartOfCommand {
            let began = max(activity.partSince ?? activity.commandAt, activity.answeredAt)
            return limits.command > 0 && now - min(now, began) >= limits.command ? "slow_command" : nil
        }
        // A subscriber, or a client that reads from its own cache, has no reason to send anything.
        if expectsPushes { return nil }
        let quiet = now - min(now, max(activity.commandAt, activity.answeredAt))
        return limits.idle > 0 && quiet >= limits.idle ? "idle" : nil
    }
}

extension RESPShared {
    /// Looks at every connection, each on its loop, and closes those that take too long.
    func letGoOfTheSlow(_ limits: PatienceLimits) {
        let loops = Dictionary(grouping: connections) { ObjectIdentifier($0.loop) }
        for connections in loops.values {
            connections[0].loop.eventLoop.execute { [self] in
                let now = NIODeadline.now().uptimeNanoseconds
                for connection in connections {
                    guard let reason = connection.impatience(limits, now: now) else { continue }
                    patienceEnds[reason]?.add()
                    connection.closeNow()
                }
            }
        }
    }
}
