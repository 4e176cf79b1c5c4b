import DequeModule
import KVBase
import KVReplication
import KVRequests

/// The writes that cannot run yet, in one line for each connection.
///
/// Invariants:
/// 1. A write runs only when it is the first of all its lines, so a connection's writes keep their order.
/// 2. Writes that are atomic together are one `Run`, which is held, released and refused as a whole.
/// 3. In a line, the writes that have been routed come first. Only the first of the others has a reason of its own.
struct HeldWrites {
    /// The writes that must keep their order.
    enum Line: Hashable {
        case client(ObjectIdentifier)
        /// A connection to the node that has forwarded the writes.
        case connection(NodeID, UInt32)
        /// The forwarded writes of one slot that name no connection.
        case slot(NodeID, Slot)
    }

    enum Reason: Equatable {
        /// The write waits only for the writes ahead of it.
        case earlierWrite
        /// The values that the write touches do not fit into memory now.
        case memory
        /// This node has no room to keep the reply for the forwarding node; the time is in monotonic nanoseconds.
        case replyRoom(since: UInt64)
        /// A former leader has yet to answer or send back the client's earlier writes.
        case formerLeader
    }

    /// One write, or several that are atomic together.
    final class Run {
        fileprivate(set) var batch: RequestBatch
        /// The origin of each write; empty until the run has been routed, which is when its timeout starts.
        fileprivate(set) var origins: [Origin] = []
        fileprivate(set) var reason = Reason.earlierWrite
        /// The memory that the run has waited for.
        var grant: ReplyCharge?
        let sink: any ReplySink
        let lines: [Line]
        fileprivate var number: UInt64 = 0

        init(_ batch: RequestBatch, for sink: any ReplySink, in lines: [Line]) {
            (self.batch, self.sink, self.lines) = (batch, sink, lines)
        }

        func fail(_ error: ServiceError) {
            for item in batch.items { sink.complete(item.tag, .failed(error)) }
        }
    }

    /// The memory of a run apart from its requests.
    private static let overheadBytes = 256

    private var lines: [Line: Deque<Run>] = [:]
    private var lastNumber: UInt64 = 0
    private(set) var byteCount = 0
    /// How many runs wait for a former leader.
    private(set) var routedCount = 0

    var isEmpty: Bool { lines.isEmpty }

    func first(in line: Line) -> Run? { lines[line]?.first }

    /// Whether no other run is ahead of this one, which need not be held.
    func isFirst(_ run: Run) -> Bool { run.lines.allSatisfy { first(in: $0).map { $0 === run } ?? true } }

    /// The held runs that satisfy a condition, in the order in which they were held.
    func runs(where isWanted: (Run) -> Bool = { _ in true }) -> [Run] {
        lines.flatMap { line, runs in runs.filter { $0.lines[0] == line && isWanted($0) } }
            .ordered { $0.number < $1.number }
    }

    mutating func append(_ run: Run) {
        count(run)
        for line in run.lines { lines[line, default: []].append(run) }
    }

    func wait(_ run: Run, for reason: Reason) {
        assert(isFirst(run) && run.reason == .earlierWrite && reason != .formerLeader, "invariant 3")
        run.reason = reason
    }

    /// Ends a line's wait for memory.
    func grantMemory(in line: Line, _ charge: ReplyCharge) {
        guard let run = lines[line]?.first(where: { $0.reason != .formerLeader }), run.reason == .memory else {
            preconditionFailure("invariant 3")
        }
        (run.reason, run.grant) = (.earlierWrite, charge)
    }

    /// Holds a routed write for a former leader, ahead of its client's writes that have not been routed.
    mutating func putBack(_ bytes: UnsafeRawBufferPointer, item: RequestBatch.Item, origin: Origin) {
        let line = Line.client(ObjectIdentifier(origin.sink))
        let position = lines[line]?.lastIndex { $0.reason == .formerLeader }.map { $0 + 1 } ?? 0
        let run: Run
        if item.joinsPrevious, position > 0, let last = lines[line]?[position - 1] {
            run = last
        } else {
            run = Run(RequestBatch(), for: origin.sink, in: [line])
            run.reason = .formerLeader
            count(run)
            lines[line, default: []].insert(run, at: position)
        }
        run.batch.append(bytes, like: item, tag: origin.tag, joinsPrevious: item.joinsPrevious)
        run.origins.append(origin)
        byteCount += bytes.count
    }

    /// Removes a run that is about to run.
    mutating func release(_ run: Run) {
        assert(isFirst(run), "invariant 1")
        drop(run)
    }

    /// Removes a run that will never run.
    mutating func drop(_ run: Run) {
        for line in run.lines {
            guard let position = lines[line]?.firstIndex(where: { $0 === run }) else {
                preconditionFailure("the run is not held")
            }
            lines[line]?.remove(at: position)
            if lines[line]?.isEmpty == true { lines[line] = nil }
        }
        byteCount -= run.batch.bytes.count + Self.overheadBytes
        if run.reason == .formerLeader { routedCount -= 1 }
        assert(!lines.isEmpty || byteCount == 0 && routedCount == 0)
    }

    private mutating func count(_ run: Run) {
        lastNumber += 1
        run.number = lastNumber
        byteCount += run.batch.bytes.count + Self.overheadBytes
        if run.reason == .formerLeader { routedCount += 1 }
    }
}

extension RequestBatch {
    /// Offers each write that `mayWait`, with the writes joined to it, to `take`; returns the requests that are left.
    func leaving(writesThat mayWait: (Item) -> Bool, to take: (RequestBatch) -> Bool) -> RequestBatch {
        func copy(_ items: ArraySlice<Item>, to other: inout RequestBatch) {
            for item in items {
                withRequest(item) { other.append($0, like: item, tag: item.tag, joinsPrevious: item.joinsPrevious) }
            }
        }
        var (left, rest) = (RequestBatch(), items[...])
        while let first = rest.first {
            let joined = rest[..<(rest.dropFirst().firstIndex { !$0.joinsPrevious } ?? rest.endIndex)]
            rest = rest[joined.endIndex...]
            if mayWait(first) {
                var writes = RequestBatch()
                copy(joined, to: &writes)
                if take(writes) { continue }
            }
            copy(joined, to: &left)
        }
        return left
    }
}
