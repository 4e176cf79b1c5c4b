import DequeModule
import KVBase
import KVReplication
import KVService

/// Requests that found no leader or a frozen shard and wait, bounded in number and time, for another try.
struct WaitingRequests {
    private var requests: Deque<(bytes: [UInt8], item: RequestBatch.Item, origin: Origin, until: UInt64)> = []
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
    mutating func takeAll() -> Deque<(bytes: [UInt8], item: RequestBatch.Item, origin: Origin, until: UInt64)> {
        defer { requests = [] }
        return requests
    }

    /// Answers those whose time is up with `error`.
    mutating func expire(at now: UInt64, _ error: ServiceError) {
        while let first = requests.first, first.until <= now {
            requests.removeFirst()
            first.origin.fail(error)
        }
    }
}
