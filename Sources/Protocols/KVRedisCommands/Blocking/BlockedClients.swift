import KVTelemetry
import Synchronization

/// Counts a listener's blocked clients and the keys that they wait for, for INFO and the metrics.
final class BlockedClients: Sendable {
    private struct State {
        var clientCount = 0
        /// The number of waiting clients for each key, by the key's hash.
        var keys: [Int: Int] = [:]
        /// The number of clients that are blocked in XREADGROUP, by key hash; deleting the key also unblocks them.
        var groupKeys: [Int: Int] = [:]
    }

    private let state = Mutex(State())
    private let gauge: Gauge

    init(_ registry: MetricRegistry) { gauge = registry.gauge(.blockedClients) }

    /// Records that a client has started or stopped waiting.
    func note(isBlocked: Bool, keyHashes: [Int], isGroupRead: Bool) {
        let change = isBlocked ? 1 : -1
        func count(_ hash: Int, in keys: inout [Int: Int]) {
            let count = keys[hash, default: 0] + change
            keys[hash] = count == 0 ? nil : count
        }
        gauge.add(isBlocked ? 1 : -1)
        state.withLock { state in
            state.clientCount += change
            for hash in keyHashes {
                count(hash, in: &state.keys)
                if isGroupRead { count(hash, in: &state.groupKeys) }
            }
        }
    }

    /// The fields about blocked clients for the `clients` section of INFO.
    var lines: [(String, String)] {
        state.withLock { state in
            [
                ("blocked_clients", "\(state.clientCount)"), ("total_blocking_keys", "\(state.keys.count)"),
                ("total_blocking_keys_on_nokey", "\(state.groupKeys.count)"),
            ]
        }
    }
}
