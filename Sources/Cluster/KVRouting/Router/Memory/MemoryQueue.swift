import DequeModule
import KVRequests

/// Decides which requests get memory from the reply budget.
///
/// Clients are served round-robin, and each client's requests stay in order.
struct MemoryQueue {
    enum Kind { case read, write, page }

    struct Claim {
        let kind: Kind
        let bytes: Int
        /// The recipient of the reply.
        ///
        /// It is nil for a page of keys or changes, because such a client is always ready to receive the page.
        var sink: (any ReplySink)?
        var tag: UInt64 = 0

        /// Whether the result is small enough that it may exceed the memory budget.
        ///
        /// This keeps small results from waiting behind huge ones.
        fileprivate var isModest: Bool { bytes <= MemoryQueue.modestBytesMax }
        fileprivate var demand: ReplyDemand { sink?.demand(for: tag, bytes: bytes) ?? .ready }
        fileprivate var line: Line {
            Line(kind: kind, sink: sink.map { ObjectIdentifier($0) }, isModest: sink == nil && isModest)
        }
    }

    typealias Start = (ReplyCharge) -> Void

    fileprivate struct Line: Hashable {
        let kind: Kind
        let sink: ObjectIdentifier?
        let isModest: Bool
    }

    static let modestBytesMax = 64 << 10
    /// The maximum total reply size of the reads in flight.
    ///
    /// Without this limit, the replies would fill the leader's send queue and be refused.
    static let readingBytesMax = 16 << 20
    /// If memory has been short for this long, clients that do not read their replies are disconnected.
    static let starvedNanoseconds: UInt64 = 1_000_000_000
    /// After this long without progress, one request may exceed the budget.
    static let stuckNanoseconds: UInt64 = 5_000_000_000

    let budget: ReplyBudget
    private(set) var count = 0
    private var lines: [Line: Deque<(claim: Claim, start: Start)>] = [:]
    private var order: [Line] = []
    private var readingBytes = 0
    private var shortSince: UInt64?
    private var progressAt: UInt64 = 0
    /// The one sink that is currently allowed to exceed the budget in order to finish its reply.
    ///
    /// It keeps this right until the charge in `debt` is released.
    private var debtor: ObjectIdentifier?
    private weak var debt: ReplyCharge?

    init(_ budget: ReplyBudget) { self.budget = budget }

    var lineCount: Int { order.count }

    /// Reserves the memory immediately; nil if the claim must wait.
    func grant(_ claim: Claim) -> ReplyCharge? {
        let fits = claim.isModest ? !budget.isOverrun : shortSince == nil && budget.bytes < budget.bytesMax
        guard claim.bytes < ReplyBudget.chargedBytesMin || (fits && claim.demand != .later) else { return nil }
        return ReplyCharge(claim.bytes, to: budget)
    }

    /// Queues a request for memory.
    ///
    /// For a read, the caller must call `readEnded` when the read finishes.
    mutating func add(_ claim: Claim, _ start: @escaping Start) {
        var line = lines.removeValue(forKey: claim.line) ?? []
        if line.isEmpty { order.append(claim.line) }
        // Keep each client's claims sorted by tag. Workers may finish in any order, but a connection must send its
        // oldest reply first.
        line.insert((claim, start), at: line.lastIndex { $0.claim.tag <= claim.tag }.map { $0 + 1 } ?? 0)
        lines[claim.line] = line
        count += 1
    }

    mutating func readEnded(bytes: Int) { readingBytes -= bytes }

    /// Reserves memory for the waiting requests that can start now, and removes them from the queue.
    mutating func takeGranted(now: UInt64) -> [(start: Start, charge: ReplyCharge)] {
        var granted: [(start: Start, charge: ReplyCharge)] = []
        var (turns, isShort) = (Deque(exchange(&order, with: [])), false)
        if shortSince == nil { progressAt = now }
        while let line = turns.popFirst(), let (claim, start) = lines[line]?.first {
            let demand = claim.demand
            guard demand != .later, let charge = charge(claim, demand, now: now) else {
                isShort = isShort || demand != .later
                order.append(line)
                continue
            }
            granted.append((start, charge))
            if claim.kind == .read { readingBytes += charge.bytes }
            lines[line]?.removeFirst()
            if lines[line]?.isEmpty == true { lines[line] = nil } else { turns.append(line) }
        }
        if !granted.isEmpty { progressAt = now }
        count -= granted.count
        shortSince = isShort ? shortSince ?? now : nil
        let hasLasted = now - (shortSince ?? now) >= Self.starvedNanoseconds
        budget.noteWaiting(count: count, isStarved: hasLasted && budget.isHalfUsed)
        return granted
    }

    private mutating func charge(_ claim: Claim, _ demand: ReplyDemand, now: UInt64) -> ReplyCharge? {
        if claim.kind == .read, demand == .gone { return ReplyCharge(0, to: budget) }
        if claim.kind == .read, readingBytes >= Self.readingBytesMax { return nil }
        let mayOverrun = claim.isModest || isStuck(at: now)
        if mayOverrun ? !budget.isOverrun : budget.bytes < budget.bytesMax {
            progressAt = now
            return ReplyCharge(claim.bytes, to: budget)
        }
        // Let one client exceed the budget to avoid a deadlock. If partly built replies use up the whole budget, none
        // of them can be finished and read, so no memory is ever freed.
        guard demand == .blocked,
            debt == nil ? budget.unread.bytes < budget.bytesMax / 2 : debtor == claim.line.sink || isStuck(at: now)
        else { return nil }
        let charge = ReplyCharge(claim.bytes, to: budget)
        if debt == nil || debtor != claim.line.sink { (debt, debtor) = (charge, claim.line.sink) }
        progressAt = now
        return charge
    }

    private func isStuck(at now: UInt64) -> Bool { now - progressAt >= Self.stuckNanoseconds }
}
