import KVBase

/// The reads that a follower forwards to its leader.
///
/// A request covers all reads that arrived before it was sent, including those of earlier requests. Only the latest
/// request therefore needs resending. Request numbers start at random and increase, so stale responses are recognized
/// even across restarts.
struct ForwardedReads: Sendable {
    /// The number of the latest request.
    private(set) var number: UInt64
    /// The contexts of the reads whose requests are in flight, oldest first.
    private var inFlight: [(request: UInt64, context: UInt64)] = []
    private var next: [UInt64] = []
    private var age = 0

    init(firstNumber: UInt64) {
        number = firstNumber
    }

    var count: Int { inFlight.count + next.count }

    var isInFlight: Bool { !inFlight.isEmpty }

    /// Adds a read; returns whether the caller must now send a request, with `number` as its id.
    mutating func add(_ context: UInt64, requestsMax: Int) -> Bool {
        next.append(context)
        return startNext(requestsMax: requestsMax)
    }

    /// Handles the leader's response to a read-index request, and returns the contexts of the reads that waited for it.
    ///
    /// The result is empty if that request is no longer in flight.
    mutating func answered(_ answered: UInt64) -> [UInt64] {
        guard let last = inFlight.lastIndex(where: { $0.request == answered }) else { return [] }
        defer { inFlight.removeFirst(last + 1) }
        age = 0
        return inFlight[...last].map { $0.context }
    }

    /// Starts the next request if reads are waiting and fewer than `requestsMax` are in flight.
    mutating func startNext(requestsMax: Int) -> Bool {
        let requestCount = inFlight.first.map { number &- $0.request &+ 1 } ?? 0
        guard requestCount < requestsMax, !next.isEmpty else { return false }
        if requestCount == 0 { age = 0 }
        number &+= 1
        for context in next { inFlight.append((number, context)) }
        next.removeAll(keepingCapacity: true)
        return true
    }

    /// Counts a tick; returns for how many ticks requests have been in flight without any answer.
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
        return inFlight.map { $0.context } + next
    }
}
