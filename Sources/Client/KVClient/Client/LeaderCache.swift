import KVBase
import Synchronization

/// Caches which endpoint leads each slot, so that requests need not be forwarded.
///
/// When the cache is older than `lifetime`, `CLUSTER MYID` and `CLUSTER SLOTS` are pipelined before the next request.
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
    }

    private let state: Mutex<State>
    private let isUseful: Bool

    init(endpoints: Int, isUsed: Bool) {
        isUseful = isUsed && endpoints > 1
        state = Mutex(
            State(
                nodes: Array(repeating: nil, count: endpoints),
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
            return state.nodes.indices.first { state.nodes[$0] == nil && !state.isAside($0, now) }
        }
    }

    /// Whether the caller should refresh the cache now.
    ///
    /// To do so, the caller sends the commands in `LeaderCache.questions` to the endpoint at `index`.
    func shouldAsk(_ index: Int, now: ContinuousClock.Instant = .now) -> Bool {
        guard isUseful else { return false }
        return state.withLock { state in
            let age = state.askedAt.map { now - $0 } ?? Self.lifetime
            let isDue =
                state.isDoubtful || state.nodes[index] == nil ? age >= Self.questionInterval : age >= Self.lifetime
            guard isDue || (state.nodes[index] == nil && !state.isAside(index, now)) else { return false }
            state.askedAt = now
            state.isDoubtful = false
            // Store an empty id until the reply arrives, so that concurrent requests do not all ask for the node's id.
            state.nodes[index] = state.nodes[index] ?? ""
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

    /// Records the replies to `CLUSTER MYID` and `CLUSTER SLOTS`; a missing reply is nil.
    func learned(_ index: Int, node: String?, slots: RESPValue?) {
        state.withLock { state in
            // If the endpoint gave no id, do not ask again until the cache expires.
            state.nodes[index] = node ?? ""
            if node != nil { state.failedAt[index] = nil }
            if let ranges = Self.ranges(slots), !ranges.isEmpty { state.ranges = ranges }
        }
    }

    /// Parses `CLUSTER SLOTS`.
    ///
    /// Each row has the first slot, the last slot, and then each node's host, port and id, leader first.
    private static func ranges(_ reply: RESPValue?) -> [Range]? {
        guard case .array(let rows)? = reply else { return nil }
        return rows.compactMap { row in
            guard case .array(let parts) = row, parts.count >= 3, case .integer(let first) = parts[0],
                case .integer(let last) = parts[1], case .array(let leader) = parts[2], leader.count >= 3,
                let id = leader[2].bytes, let low = UInt16(exactly: first), let high = UInt16(exactly: last),
                low <= high
            else { return nil }
            return Range(slots: low...high, node: String(decoding: id, as: UTF8.self))
        }
    }

    /// The commands that refresh the cache.
    static let questions: RESPCommands = {
        var commands = RESPCommands([Array("CLUSTER".utf8), Array("MYID".utf8)])
        commands.append([Array("CLUSTER".utf8), Array("SLOTS".utf8)])
        return commands
    }()

    /// Receives an endpoint's replies to the cache refresh commands in `LeaderCache.questions`.
    final class Answers: RESPReplySink {
        private let cache: LeaderCache
        private let index: Int
        private let node = Mutex<String?>(nil)

        init(_ cache: LeaderCache, _ index: Int) {
            self.cache = cache
            self.index = index
        }

        func received(_ reply: RESPValue, for number: UInt64) {
            if number == 0 {
                node.withLock { $0 = reply.bytes.map { String(decoding: $0, as: UTF8.self) } }
            } else {
                cache.learned(index, node: node.withLock { $0 }, slots: reply)
            }
        }

        func failed(_ numbers: Swift.Range<UInt64>, _ error: ClientError) {
            cache.learned(index, node: nil, slots: nil)
            cache.failed(index)
        }

        func paused() {}
    }
}
