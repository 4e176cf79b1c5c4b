import KVCollections
import KVRequests
import KVShard
import KVStorage

/// The open cursors of replies that are sent in several parts.
///
/// Each cursor holds a snapshot of its shard and a position, but no elements. A cursor can be used only once, so if a
/// part is lost in transit, a retry fails instead of skipping that part.
struct LongReplies {
    struct Rest: Sendable {
        let listing: Listing
        let reader: ShardReader<Tablet>
        let loggedTime: UInt64
        /// Set if a read in the log has opened the reply.
        var opening: LoggedOpening?
    }

    static let countMax = 1_024
    static let idleNanosecondsMax: UInt64 = 60_000_000_000
    static let lost = ServiceError(
        .cursorExpired,
        "the rest of a long reply is gone, because its leader changed or the client paused for too long"
    )

    var views = OpenViews<GroupView>()
    private var open: [Int64: (rest: Rest, until: UInt64)] = [:]

    /// Stores the remaining part of a long reply.
    ///
    /// If too many replies are open, the reply that has been idle longest is dropped, because its client has probably
    /// disconnected.
    mutating func keep(_ rest: Rest, as number: Int64, now: UInt64) {
        if open.count >= Self.countMax, let oldest = open.min(by: { $0.value.until < $1.value.until }) {
            open[oldest.key] = nil
        }
        open[number] = (rest, now + Self.idleNanosecondsMax)
    }

    func contains(_ number: Int64) -> Bool { open[number] != nil || views.find(number) != nil }

    mutating func take(_ number: Int64) -> Rest? { open.removeValue(forKey: number)?.rest }

    mutating func expire(at now: UInt64) {
        views.expire(at: now)
        if open.values.contains(where: { $0.until <= now }) { open = open.filter { $0.value.until > now } }
    }
}

extension GroupReplica {
    /// Stores the remaining part of a long reply, and returns its cursor.
    func keep(_ rest: LongReplies.Rest) -> Int64 {
        let number = Int64(host.randomness.next() >> 1 | 1)
        longReplies.keep(rest, as: number, now: host.clock.monotonicNanoseconds)
        return number
    }

    /// Answers the read at `position` of the last entry, which has opened a long string.
    @inline(never)
    func complete(_ origin: Origin, opened reply: borrowing Reply, at position: Int) {
        var opened = OwnedReply(copying: reply)
        opened.integer = shards?.takeOpening(at: position).map(keep) ?? 0
        opened.lend { momentShift.complete(origin, $0, isOfTransaction: false) }
    }
}
