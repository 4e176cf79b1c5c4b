/// A period in which a replica cannot use its applied state, and waits for the leader's snapshot.
struct Quarantine {
    static let ticksBetweenRequests = 20

    let reason: String
    /// When the replica may try its own tablets again, in monotonic nanoseconds; nil if their data is not trusted.
    var retryAt: UInt64?
    /// Whether the replica only lacks a shard that it should adopt.
    var isDataSound = false
    private var ticks = 0

    init(reason: String) {
        self.reason = reason
    }

    /// Returns whether it is time to ask for a snapshot; true on the first tick.
    mutating func tick() -> Bool {
        defer { ticks += 1 }
        return ticks % Self.ticksBetweenRequests == 0
    }
}
