import KVCollections
import KVService
import KVStorage

/// Long replies whose next part a client has yet to ask for.
///
/// Each holds a snapshot of its shard and a position, but no elements. A part's number works once: if a part is lost on its
/// way, asking again fails instead of skipping it.
struct LongReplies {
    struct Rest: Sendable {
        let listing: Listing
        let reader: ShardReader<Tablet>
        let loggedTime: UInt64
    }

    static let countMax = 1_024
    static let idleNanosecondsMax: UInt64 = 60_000_000_000
    static let tooMany = ServiceError(.overloaded, "\(countMax) long replies are already being sent; try again")
    static let lost = ServiceError(
        .cursorExpired,
        "the rest of a long reply is gone, because its leader changed or the client paused for a minute"
    )

    private var open: [Int64: (rest: Rest, until: UInt64)] = [:]

    /// Returns false if too many replies are open.
    mutating func keep(_ rest: Rest, as number: Int64, now: UInt64) -> Bool {
        guard open.count < Self.countMax else { return false }
        open[number] = (rest, now + Self.idleNanosecondsMax)
        return true
    }

    mutating func take(_ number: Int64) -> Rest? { open.removeValue(forKey: number)?.rest }

    mutating func expire(at now: UInt64) {
        if open.values.contains(where: { $0.until <= now }) { open = open.filter { $0.value.until > now } }
    }
}
