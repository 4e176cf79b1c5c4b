import KVAdminModel
import KVBase
import KVService
import NIOCore
import Synchronization

/// Tracks whether Redis clients may add data, according to this node's `maxmemory` and the cluster's eviction rules.
///
/// The node's data is measured once a second, and only while it has a limit. Without limits, writes only check a flag.
final class DataLimit: Sendable {
    static let interval = TimeAmount.seconds(1)
    private static let units: [Substring: UInt64] = [
        "": 1, "b": 1, "k": 1_000, "kb": 1 << 10, "m": 1_000_000, "mb": 1 << 20, "g": 1_000_000_000, "gb": 1 << 30,
    ]

    private struct State {
        var nodeBytesMax: UInt64 = 0
        var isNodeFull = false
        var timer: RepeatedTask?
        var eviction = EvictionStatus()
    }

    private let state = Mutex(State())
    // These summarize `state`, and are written only while it is locked.
    private let isWatching = Atomic(false)
    private let full = Atomic(DatabaseSet.none.rawValue)
    private let smallestRule = Atomic(UInt64.max)

    /// Whether any write could be refused.
    var mayRefuse: Bool { isWatching.load(ordering: .relaxed) }
    /// This node's own limit, or 0 for no limit.
    var nodeBytesMax: UInt64 { state.withLock { $0.nodeBytesMax } }
    /// The value of `maxmemory`: the cluster's limit if the policy evicts keys, and otherwise this node's limit.
    var bytesMax: UInt64 { state.withLock { $0.eviction.rules[.general]?.bytesMax ?? $0.nodeBytesMax } }
    var eviction: EvictionStatus { state.withLock { $0.eviction } }

    func isExceeded(in database: Database) -> Bool {
        DatabaseSet(rawValue: full.load(ordering: .relaxed)).contains(database)
    }

    /// Says what the client can do about an exceeded limit.
    func remedy(for database: Database) -> String {
        let status = eviction
        guard status.full.contains(database), let rule = status.rules[status.rules.scope(of: database)] else {
            return "Delete keys and run kvctl compact, or raise the limit."
        }
        return rule.policy.evicts
            ? "The policy \(rule.policy.name) evicts only keys with an expiry; set expiries, delete keys, or raise the limit."
            : "Database \(database.number) has its own limit; delete keys, raise the limit, or choose an evicting policy."
    }

    /// The size limit of the database's eviction rule if a single value of `bytes` would exceed it; otherwise nil.
    func ruleLimit(below bytes: Int, in database: Database) -> UInt64? {
        guard bytes > smallestRule.load(ordering: .relaxed) else { return nil }
        let rules = eviction.rules
        return rules[rules.scope(of: database)].flatMap { $0.bytesMax > 0 && bytes > $0.bytesMax ? $0.bytesMax : nil }
    }

    /// Reads a size as Redis writes it, such as `100mb`; nil if it is malformed or too large.
    static func bytes(in text: String) -> UInt64? {
        let digits = text.prefix { $0.isASCII && $0.isNumber }
        guard let number = UInt64(digits), let unit = units[text.lowercased().dropFirst(digits.count)] else {
            return nil
        }
        let (bytes, overflows) = number.multipliedReportingOverflow(by: unit)
        return overflows ? nil : bytes
    }

    /// Changes this node's limit; a new limit takes effect with the next measurement.
    func set(_ bytesMax: UInt64, for shared: RESPShared, on loop: any EventLoop) {
        let timer =
            bytesMax == 0
            ? nil
            : loop.scheduleRepeatedTask(initialDelay: Self.interval, delay: Self.interval) { [self] task in
                if shared.isStopping { task.cancel() } else { shared.service.status { [self] in measure($0) } }
            }
        let earlier = change { state in
            state.nodeBytesMax = bytesMax
            return exchange(&state.timer, with: timer)
        }
        earlier?.cancel()
    }

    /// Compares the node's data with its limit.
    func measure(_ status: NodeStatus) {
        change { $0.isNodeFull = status.storage.dataBytes > $0.nodeBytesMax }
    }

    /// Applies the cluster's eviction rules; a `maxmemory-policy` that evicts keys replaces this node's own limit.
    func follow(_ eviction: EvictionStatus) {
        let timer = change { state -> RepeatedTask? in
            state.eviction = eviction
            guard eviction.rules[.general] != nil else { return nil }
            state.nodeBytesMax = 0
            return state.timer.take()
        }
        timer?.cancel()
    }

    private func change<Result: Sendable>(_ body: (inout State) -> Result) -> Result {
        state.withLock { state in
            let result = body(&state)
            if state.nodeBytesMax == 0 { state.isNodeFull = false }
            let refused = state.isNodeFull ? .all : state.eviction.full
            let smallest = state.eviction.rules.smallestLimit
            full.store(refused.rawValue, ordering: .relaxed)
            smallestRule.store(smallest ?? .max, ordering: .relaxed)
            isWatching.store(refused != .none || smallest != nil, ordering: .relaxed)
            return result
        }
    }
}
