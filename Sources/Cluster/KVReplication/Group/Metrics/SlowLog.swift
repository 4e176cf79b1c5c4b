import KVBase
package import KVRequests

/// Keeps a node's most recent slow requests, up to `capacity`, and counts all of them.
package struct SlowLog: Sendable {
    /// The latency at which a request counts as slow; 0 disables the log.
    package var thresholdNanoseconds: UInt64
    /// The number of slow requests since the node started.
    package private(set) var total: UInt64 = 0
    private var ring: [SlowRequestRecord] = []
    private let capacity: Int

    package init(thresholdNanoseconds: UInt64, capacity: Int = 128) {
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
            ring[Int((total - 1) % UInt64(capacity))] = request
        }
    }

    /// Adds a request that a protocol server answered at `now`, in milliseconds.
    ///
    /// If the leader recorded the same key at the same time, the two records are merged.
    package mutating func add(_ served: ServedRequest, at now: UInt64) {
        let began = now - min(now, served.nanoseconds / 1_000_000 + 1)
        let match = ring.indices.last { index in
            ring[index].served == nil && ring[index].finishedAt >= began && !served.key.isEmpty
                && Database.name(of: ring[index].key).elementsEqual(served.key)
        }
        guard let match else { return add(SlowRequestRecord(served, finishedAt: now)) }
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
