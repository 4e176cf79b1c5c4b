import KVBase
package import KVRequests

/// The slow requests of a node: the newest `capacity`, and how many there were in all.
package struct SlowLog: Sendable {
    /// From how many nanoseconds on a request is slow; 0 for never.
    package var thresholdNanoseconds: UInt64
    /// How many there were since the start.
    package private(set) var total: UInt64 = 0
    private var ring: [SlowRequest] = []
    private let capacity: Int

    /// An empty log.
    package init(thresholdNanoseconds: UInt64, capacity: Int = 128) {
        precondition(capacity > 0, "a slow log of \(capacity)")
        self.thresholdNanoseconds = thresholdNanoseconds
        self.capacity = capacity
    }

    /// Whether a request that took this long belongs here.
    package func isSlow(_ nanoseconds: UInt64) -> Bool {
        thresholdNanoseconds > 0 && nanoseconds >= thresholdNanoseconds
    }

    /// Keeps a request, under the next id; the oldest makes room.
    package mutating func add(_ request: SlowRequest) {
        total += 1
        var request = request
        request.id = total
        if ring.count < capacity {
            ring.append(request)
        } else {
            ring[Int((total - 1) % UInt64(capacity))] = request
        }
    }

    /// Keeps a request that an edge answered at `now`, in milliseconds; it completes a leader's record of the same key and time.
    package mutating func add(_ served: ServedRequest, at now: UInt64) {
        let began = now - min(now, served.nanoseconds / 1_000_000 + 1)
        let match = ring.indices.last { index in
            ring[index].served == nil && ring[index].finishedAt >= began && !served.key.isEmpty
                && Database.name(of: ring[index].key).elementsEqual(served.key)
        }
        guard let match else { return add(SlowRequest(served, finishedAt: now)) }
        // The first and the last stage grow by the time outside the group, so that the stages still add up.
        let outside = served.nanoseconds - min(served.nanoseconds, ring[match].stages.total)
        let afterwards = min(outside, (now - min(now, ring[match].finishedAt)) * 1_000_000)
        ring[match].stages.queue += outside - afterwards
        ring[match].stages.apply += afterwards
        (ring[match].served, ring[match].key, ring[match].finishedAt) = (served, served.key, now)
    }

    /// What is kept, newest first.
    package var newestFirst: [SlowRequest] { ring.ordered { $0.id > $1.id } }

    /// What is kept and came after the request with this id, oldest first.
    package func after(_ id: UInt64) -> [SlowRequest] {
        total > id ? ring.filter { $0.id > id }.ordered { $0.id < $1.id } : []
    }
}
