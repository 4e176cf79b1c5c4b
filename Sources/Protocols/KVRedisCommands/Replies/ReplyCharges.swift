import KVRequests
import Synchronization

/// Tracks the memory of one client's unwritten replies, and decides whether the client can take more.
///
/// Thread-safe.
final class ReplyCharges: Sendable {
    private struct State {
        var charges: [(tag: UInt64, charge: ReplyCharge)] = []
        var bytes = 0
        var lowestTag = UInt64.max
        var isClosed = false
        var isCollecting = false
    }

    /// Even if memory is short, a client may buffer this many bytes of out-of-order replies.
    private static let aheadBytesMin = 256 << 10

    private let budget: ReplyBudget
    private let shareBytes: Int
    private let state = Mutex(State())
    private let isEmpty = Atomic(true)
    private let head = Atomic<UInt64>(0)
    private let unreadBytes = Atomic(0)

    init(_ budget: ReplyBudget, shareBytes: Int) {
        self.budget = budget
        self.shareBytes = shareBytes
    }

    /// Keeps all replies charged to the budget until `close`, for a session that collects its output in memory.
    func collect() { state.withLock { $0.isCollecting = true } }

    func demand(for tag: UInt64, bytes: Int) -> ReplyDemand {
        let (head, unread) = (head.load(ordering: .relaxed), unreadBytes.load(ordering: .relaxed))
        let isTight = budget.isHalfUsed
        return state.withLock { state in
            if state.isClosed { return .gone }
            if unread > (isTight ? 0 : shareBytes) { return .later }
            // Later replies cannot be sent before this one, so their memory also stays reserved until it arrives.
            if tag >> 20 <= head { return state.charges.isEmpty ? .ready : .blocked }
            let fits = isTight ? state.bytes + bytes <= Self.aheadBytesMin : state.bytes + unread < shareBytes
            return fits ? .ready : .later
        }
    }

    func keep(_ charge: ReplyCharge, for tag: UInt64) {
        state.withLock { state in
            state.charges.append((tag, charge))
            (state.bytes, state.lowestTag) = (state.bytes + charge.bytes, min(state.lowestTag, tag))
            isEmpty.store(false, ordering: .relaxed)
        }
    }

    func noteUnread(bytes: Int) { unreadBytes.store(bytes, ordering: .relaxed) }

    /// Releases the charges of all replies before `tag`.
    func noteWritten(before tag: UInt64) {
        head.store(tag >> 20, ordering: .relaxed)
        guard !isEmpty.load(ordering: .relaxed) else { return }
        state.withLock { state in
            guard state.lowestTag < tag, !state.isCollecting else { return }
            Self.remove(from: &state) { $0 < tag }
            isEmpty.store(state.charges.isEmpty, ordering: .relaxed)
        }
    }

    /// Releases the memory budget reserved for a reply that arrived after the connection had closed.
    func noteDropped(_ tag: UInt64) { state.withLock { state in Self.remove(from: &state) { $0 == tag } } }

    private static func remove(from state: inout State, where isOver: (UInt64) -> Bool) {
        state.charges.removeAll { isOver($0.tag) }
        state.bytes = state.charges.reduce(0) { $0 + $1.charge.bytes }
        state.lowestTag = state.charges.reduce(.max) { min($0, $1.tag) }
    }

    /// Marks the client as closed, and returns the memory charges that it still holds.
    @discardableResult
    func close() -> [ReplyCharge] {
        state.withLock { exchange(&$0, with: State(isClosed: true)).charges.map(\.charge) }
    }
}
