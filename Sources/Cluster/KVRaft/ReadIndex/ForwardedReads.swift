import KVBase

/// The reads that a follower forwards to its leader.
///
/// One request is in flight at a time, and covers all reads that arrived before it was sent. Request numbers start at
/// random and increase, so stale responses are recognized even across restarts.
struct ForwardedReads: Sendable {
    private(set) var number: UInt64
    private var inFlight: [UInt64] = []
    private var next: [UInt64] = []
    private var age = 0

    init(firstNumber: UInt64) {
        number = firstNumber
    }

    var count: Int { inFlight.count + next.count }

    var isInFlight: Bool { !inFlight.isEmpty }

    /// Adds a read; returns whether the caller must now send a request, with `number` as its id.
    mutating func add(_ context: UInt64) -> Bool {
        next.append(context)
        return startIfIdle()
    }

    /// For a planted bug: adds a read to the request that is already in flight, if there is one.
    mutating func joinInFlight(_ context: UInt64) -> Bool {
        if isInFlight { inFlight.append(context) }
        return isInFlight
    }

    /// Handles the leader's response to a read-index request, and returns the contexts of the reads that waited for it.
    ///
    /// The result is empty if the response belongs to an earlier request.
    mutating func answered(_ answered: UInt64) -> [UInt64] {
        guard answered == number else { return [] }
        defer { inFlight = [] }
        return inFlight
    }

    /// Starts the next request if reads are waiting and no request is in flight.
    mutating func startIfIdle() -> Bool {
        guard inFlight.isEmpty, !next.isEmpty else { return false }
        swap(&inFlight, &next)
        number &+= 1
        age = 0
        return true
    }

    /// Counts a tick; returns the age in ticks of the request in flight.
    mutating func tick() -> Int {
        guard isInFlight else { return 0 }
        age += 1
        return age
    }

    /// Removes all reads and returns their contexts.
    mutating func removeAll() -> [UInt64] {
        defer {
            inFlight = []
            next = []
        }
        return inFlight + next
    }
}
