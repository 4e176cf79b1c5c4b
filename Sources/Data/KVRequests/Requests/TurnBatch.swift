/// The requests that the connections of one event loop have made in one turn.
///
/// The node looks at its clock, shard map and gates once for all of them. Each connection keeps its own sink, so
/// that one client's wait does not hold up the others.
package struct TurnBatch: Sendable {
    /// One batch of one connection, which holds only reads or only writes.
    package struct Sender: Sendable {
        package let sink: any ReplySink
        /// The positions of its requests in `requests.items`.
        package let positions: Range<Int>
        package let writes: Bool
        package let joins: Bool
    }

    /// A buffer of this capacity is kept for the next turn, and a waiting read may hold it.
    private static var smallBytesMax: Int { 16 << 10 }

    package private(set) var requests = RequestBatch()
    /// The senders in the order of arrival; a connection that writes may occur several times.
    package private(set) var senders: [Sender] = []
    package private(set) var readCount = 0
    package private(set) var hasWrites = false

    package init() {}

    package var isEmpty: Bool { senders.isEmpty }

    /// Adds a connection's batch, which must not be empty.
    package mutating func add(_ batch: borrowing RequestBatch, from sink: any ReplySink) {
        let (first, writes) = (requests.items.count, batch.items[0].isWrite)
        requests.append(contentsOf: batch)
        senders.append(Sender(sink: sink, positions: first..<requests.items.count, writes: writes, joins: batch.joins))
        if writes { hasWrites = true } else { readCount += batch.items.count }
    }

    /// Empties the batch, and keeps its capacity unless this turn has used little of it.
    ///
    /// A waiting read holds its turn's buffers, so each turn with reads allocates the kept capacity again.
    package mutating func removeAll() {
        let bytesMax = min(256 << 10, max(Self.smallBytesMax, 16 * requests.bytes.count))
        requests.removeAll(keepingAtMost: bytesMax)
        senders.removeAll(keepingCapacity: senders.capacity <= bytesMax / 64)
        (readCount, hasWrites) = (0, false)
    }

    /// Whether the turn has writes in a buffer that is too large for waiting reads to hold.
    package var hasLargeWrites: Bool { hasWrites && requests.bytes.capacity > Self.smallBytesMax }

    @inline(never)
    package func copyOfReads() -> TurnBatch {
        var (reads, batch) = (TurnBatch(), RequestBatch())
        for sender in senders where !sender.writes {
            copyRequests(at: sender.positions, to: &batch)
            reads.add(batch, from: sender.sink)
        }
        return reads
    }

    /// Replaces the contents of `batch` with the requests at the positions that satisfy `isWanted`.
    ///
    /// Requests that were joined stay joined, even if the ones between them are left out.
    package func copyRequests(
        at positions: Range<Int>,
        to batch: inout RequestBatch,
        where isWanted: (Int) -> Bool = { _ in true }
    ) {
        batch.removeAll()
        var joins = false
        for position in positions {
            let item = requests.items[position]
            if !item.joinsPrevious { joins = false }
            guard isWanted(position) else { continue }
            requests.withRequest(item) { batch.append($0, like: item, tag: item.tag, joinsPrevious: joins) }
            joins = true
        }
    }
}

/// The event loop that a `TurnBatch` comes from, on which the node may look up its reads.
package protocol ConnectionLoop: AnyObject, Sendable {
    var isCurrent: Bool { get }
    /// Queues a job, and never runs it inline; thread-safe.
    func execute(_ job: @escaping @Sendable () -> Void)
}
