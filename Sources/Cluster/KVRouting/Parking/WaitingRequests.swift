import DequeModule
import KVBase
import KVReplication
import KVRequests

/// A queue of requests that wait for a retry, bounded in length, bytes and time.
struct WaitingRequests {
    typealias Request = (bytes: [UInt8], item: RequestBatch.Item, origin: Origin, until: UInt64)

    /// The memory of a request in the queue, apart from its bytes.
    ///
    /// A request that joins another is charged this instead of being counted, so that one long MSET does not fill the
    /// queue.
    private static let joinedBytes = 128

    private var requests: Deque<Request> = []
    private var joinedCount = 0
    private let countMax: Int
    private let bytesMax: Int
    private var byteCount = 0
    /// Whether the previous request was accepted, in which case a request joined to it is accepted too.
    ///
    /// The initial value is true, because a joined request can be the first in this queue. That happens if its shard is
    /// moving, but its predecessor's shard is not.
    private var tookLast = true

    init(countMax: Int, bytesMax: Int = .max) {
        self.countMax = countMax
        self.bytesMax = bytesMax
    }

    var count: Int { requests.count }
    var last: Request? { requests.last }

    /// Adds a request; returns false if the queue is full.
    ///
    /// Requests that must take effect atomically are all accepted or all refused.
    mutating func add(_ bytes: UnsafeRawBufferPointer, item: RequestBatch.Item, origin: Origin, until: UInt64) -> Bool {
        if !item.joinsPrevious {
            tookLast = requests.count - joinedCount < countMax && byteCount + joinedCount * Self.joinedBytes < bytesMax
        }
        guard tookLast else { return false }
        requests.append((SharedBytes.keep(bytes), item, origin, until))
        byteCount += bytes.count
        if item.joinsPrevious { joinedCount += 1 }
        return true
    }

    mutating func takeAll() -> Deque<Request> {
        defer { (requests, byteCount, joinedCount, tookLast) = ([], 0, 0, true) }
        return requests
    }

    /// Removes the oldest request if its time is up.
    mutating func takeExpired(at now: UInt64) -> Request? {
        guard let first = requests.first, first.until <= now else { return nil }
        byteCount -= first.bytes.count
        if first.item.joinsPrevious { joinedCount -= 1 }
        return requests.removeFirst()
    }
}
