import KVBase
package import KVRequests

/// Keeps a node's most recent slow requests, up to `capacity`, and counts all of them.
package struct SlowRequestLog: Sendable {
    /// The latency at which a request counts as slow; 0 disables the log.
    package var thresholdNanoseconds: UInt64
    /// The number of slow requests since the node started.
    package private(set) var total: UInt64 = 0
    private var ring: [SlowRequestRecord] = []
    /// The position in `ring` for the next record.
    private var next = 0
    /// The positions of the leader's records that no protocol server has completed, by key name, oldest first.
    private var incomplete: [[UInt8]: [Int]] = [:]
    private let capacity: Int

    package static let standardCapacity = 128

    package init(thresholdNanoseconds: UInt64, capacity: Int = SlowRequestLog.standardCapacity) {
        precondition(capacity > 0, "a slow log of \(capacity)")
        self.thresholdNanoseconds = thresholdNanoseconds
        self.capacity = capacity
    }

    /// Whether this latency reaches the threshold.
    package func isSlow(_ nanoseconds: UInt64) -> Bool {
        thresholdNanoseconds > 0 && nanoseconds >= thresholdNanoseconds
    }

    /// Adds a request under the next id, evicting the oldest if the log is full.
    package mutating func add(_ request: SlowRequestRecord) {
        total += 1
        var request = request
        request.id = total
        if ring.count < capacity {
            ring.append(request)
        } else {
            if ring[next].served == nil { forgetIncomplete(at: next) }
            ring[next] = request
        }
        if request.served == nil { incomplete[Array(Database.name(of: request.key)), default: []].append(next) }
        next = (next + 1) % capacity
    }

    /// Counts slow requests that get no record.
    package mutating func addOmitted(_ count: Int) { total += UInt64(count) }

    private mutating func forgetIncomplete(at position: Int) {
        let name = Array(Database.name(of: ring[position].key))
        guard var positions = incomplete.removeValue(forKey: name), positions.count > 1 else { return }
        positions.removeAll { $0 == position }
        incomplete[name] = positions
    }

    /// Adds a request that a protocol server answered at `now`, in milliseconds.
    ///
    /// If the leader recorded the same key at the same time, the two records are merged.
    package mutating func add(_ served: ServedRequest, at now: UInt64) {
        let began = now - min(now, served.nanoseconds / 1_000_000 + 1)
        guard !served.key.isEmpty, let match = incomplete[served.key]?.last, ring[match].finishedAt >= began else {
            return add(SlowRequestRecord(served, finishedAt: now))
        }
        forgetIncomplete(at: match)
        // Add the time spent outside the group to the `queue` and `apply` stages, so that the stages sum to the total
        // latency.
        let outside = served.nanoseconds - min(served.nanoseconds, ring[match].stages.total)
        let afterwards = min(outside, (now - min(now, ring[match].finishedAt)) * 1_000_000)
        ring[match].stages.queue += outside - afterwards
        ring[match].stages.apply += afterwards
        (ring[match].served, ring[match].key, ring[match].finishedAt) = (served, served.key, now)
    }

    package var newestFirst: [SlowRequestRecord] { ring.ordered { $0.id > $1.id } }

    /// The retained requests with ids above `id`, oldest first.
    package func after(_ id: UInt64) -> [SlowRequestRecord] {
        total > id ? ring.filter { $0.id > id }.ordered { $0.id < $1.id } : []
    }
}
