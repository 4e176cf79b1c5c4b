import DequeModule
import KVBase
import KVReplication
import KVService

/// A queue of requests that wait for a retry, bounded in length and time.
struct WaitingRequests {
    typealias Request = (bytes: [UInt8], item: RequestBatch.Item, origin: Origin, until: UInt64)

    private var requests: Deque<Request> = []
    private let countMax: Int
    private var tookLast = false

    init(countMax: Int) {
        self.countMax = countMax
    }

    var count: Int { requests.count }

    /// Adds a request; returns false if the queue is full.
    ///
    /// Requests that must take effect atomically are all accepted or all refused.
    mutating func add(_ bytes: UnsafeRawBufferPointer, item: RequestBatch.Item, origin: Origin, until: UInt64) -> Bool {
        if !item.joinsPrevious { tookLast = requests.count < countMax }
        guard tookLast else { return false }
        requests.append((Array(bytes), item, origin, until))
        return true
    }

    mutating func takeAll() -> Deque<Request> {
        defer { requests = [] }
        return requests
    }

    /// Removes the oldest request if its time is up.
    mutating func takeExpired(at now: UInt64) -> Request? {
        guard let first = requests.first, first.until <= now else { return nil }
        return requests.removeFirst()
    }
}
