/// A period in which a replica's applied state is not trusted and it waits for the leader's snapshot.
struct Quarantine {
    private static let ticksBetweenRequests = 20

    let reason: String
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
