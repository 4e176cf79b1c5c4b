import KVBase
import Synchronization

/// Caches which endpoint leads each slot, so that requests need not be forwarded.
///
/// When the cache is older than `lifetime`, `KV.LEADERS` is pipelined before the next request.
/// Endpoints are matched to leaders by node id, because advertised addresses may differ from the dialled ones. An
/// endpoint with an unknown id gets an occasional request, to learn its id.
///
/// Any node serves any key, so a stale entry costs only one hop. A failed endpoint is avoided for a while.
final class LeaderCache: Sendable {
    /// How long the cached leaders are used without a refresh.
    static let lifetime = Duration.seconds(5)
    /// The minimum interval between refreshes after a request has failed.
    static let questionInterval = Duration.milliseconds(200)

    private struct Range {
        let slots: ClosedRange<UInt16>
        let node: String
    }

    private struct State {
        /// The node id of each endpoint.
        var nodes: [String?]
        /// When each endpoint was last asked.
        var endpointsAskedAt: [ContinuousClock.Instant?]
        var failedAt: [ContinuousClock.Instant?]
        var ranges: [Range] = []
        var askedAt: ContinuousClock.Instant?
        /// Whether a failure suggests that leadership has moved.
        var isDoubtful = false
        var turn = 0

        /// Whether an endpoint failed a short while ago.
        func isAside(_ index: Int, _ now: ContinuousClock.Instant) -> Bool {
            failedAt[index].map { now - $0 < LeaderCache.lifetime } ?? false
        }

        /// Whether to ask an endpoint for its id; if it gave none, it is asked again after `lifetime`.
        func isUnexplored(_ index: Int, _ now: ContinuousClock.Instant) -> Bool {
            nodes[index] == nil && endpointsAskedAt[index].map { now - $0 >= LeaderCache.lifetime } ?? true
        }
    }

    private let state: Mutex<State>
    private let isUseful: Bool

    init(endpoints: Int, isUsed: Bool) {
        isUseful = isUsed && endpoints > 1
        state = Mutex(
            State(
                nodes: Array(repeating: nil, count: endpoints),
                endpointsAskedAt: Array(repeating: nil, count: endpoints),
                failedAt: Array(repeating: nil, count: endpoints)
            )
        )
    }

    /// The index of the best endpoint for this slot; nil if the cache is off or knows no usable leader.
    func endpoint(for slot: Slot, now: ContinuousClock.Instant = .now) -> Int? {
        guard isUseful else { return nil }
        return state.withLock { state in
            guard let range = state.ranges.first(where: { $0.slots.contains(slot.rawValue) }) else { return nil }
            if let index = state.nodes.firstIndex(of: range.node) { return state.isAside(index, now) ? nil : index }
            // The leader may be an endpoint whose id is still unknown, so every eighth request tries such an endpoint.
            state.turn += 1
            guard state.turn % 8 == 1 else { return nil }
            return state.nodes.indices.first { state.isUnexplored($0, now) && !state.isAside($0, now) }
        }
    }

    /// Whether the caller should refresh the cache now.
    ///
    /// To do so, the caller sends `LeaderCache.question` to the endpoint at `index`.
    func shouldAsk(_ index: Int, now: ContinuousClock.Instant = .now) -> Bool {
        guard isUseful else { return false }
        return state.withLock { state in
            let age = state.askedAt.map { now - $0 } ?? Self.lifetime
            let isDue = age >= (state.isDoubtful ? Self.questionInterval : Self.lifetime)
            guard isDue || state.isUnexplored(index, now) else { return false }
            (state.askedAt, state.endpointsAskedAt[index], state.isDoubtful) = (now, now, false)
            return true
        }
    }

    /// Records that an endpoint failed a request, so that it is avoided and the cache is refreshed early.
    func failed(_ index: Int, now: ContinuousClock.Instant = .now) {
        guard isUseful else { return }
        state.withLock { state in
            state.failedAt[index] = now
            state.isDoubtful = true
        }
    }

    /// Records an endpoint's reply to `KV.LEADERS`; an error or a malformed reply changes nothing.
    ///
    /// The reply has the node's id, and rows with the first slot, the last slot and their leader's id.
    func learned(_ index: Int, _ reply: RESPValue) {
        guard case .array(let parts) = reply, parts.count >= 2, let node = parts[0].bytes,
            case .array(let rows) = parts[1]
        else { return }
        let ranges = rows.compactMap { row -> Range? in
            guard case .array(let parts) = row, parts.count >= 3, case .integer(let first) = parts[0],
                case .integer(let last) = parts[1], let id = parts[2].bytes, let low = UInt16(exactly: first),
                let high = UInt16(exactly: last), low <= high
            else { return nil }
            return Range(slots: low...high, node: String(decoding: id, as: UTF8.self))
        }
        state.withLock { state in
            (state.nodes[index], state.failedAt[index]) = (String(decoding: node, as: UTF8.self), nil)
            if !ranges.isEmpty { state.ranges = ranges }
        }
    }

    /// The command that refreshes the cache.
    static let question = RESPCommands([Array("KV.LEADERS".utf8)])

    /// Receives an endpoint's reply to `LeaderCache.question`.
    final class Answer: RESPReplySink {
        private let cache: LeaderCache
        private let index: Int

        init(_ cache: LeaderCache, _ index: Int) {
            self.cache = cache
            self.index = index
        }

        func received(_ reply: RESPValue, for number: UInt64) { cache.learned(index, reply) }

        func failed(_ numbers: Swift.Range<UInt64>, _ error: ClientError) { cache.failed(index) }

        func paused() {}
    }
}
