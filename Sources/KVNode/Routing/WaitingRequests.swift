import DequeModule
import KVBase
import KVReplication
import KVService

/// Requests that found no leader or a frozen shard and wait, bounded in number and time, for another try.
struct WaitingRequests {
    typealias Request = (bytes: [UInt8], item: RequestBatch.Item, origin: Origin, until: UInt64)

    private var requests: Deque<Request> = []
    private let countMax: Int
    private var tookLast = false

    init(countMax: Int) {
        self.countMax = countMax
    }

    var count: Int { requests.count }

    /// Takes a request in; false where no room is left.
    ///
    /// What joins the one before shares its fate: all of them or none.
    mutating func add(_ bytes: UnsafeRawBufferPointer, item: RequestBatch.Item, origin: Origin, until: UInt64) -> Bool {
        if !item.joinsPrevious { tookLast = requests.count < countMax }
        guard tookLast else { return false }
        requests.append((Array(bytes), item, origin, until))
        return true
    }

    /// Takes out all that waits, for another try.
    mutating func takeAll() -> Deque<Request> {
        defer { requests = [] }
        return requests
    }

    /// Removes the oldest request if its time is up.
    mutating func takeExpired(at now: UInt64) -> Origin? {
        guard let first = requests.first, first.until <= now else { return nil }
        return requests.removeFirst().origin
    }
}
