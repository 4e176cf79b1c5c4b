import KVBase
import KVController
import KVEnvironment
import KVNodeCore
package import KVRequests

// Requests that wait for the cluster's feature level to rise.

extension Router {
    private static func features(ofLevel level: UInt8) -> String {
        guard level < FeatureLevel.largeRemovals else { return "removals of this size" }
        guard level < FeatureLevel.longStrings else { return "strings of over 16 MiB" }
        guard level < FeatureLevel.etcd else { return "etcd keyspaces" }
        guard level < FeatureLevel.installations else { return "the commands of Redis 8 and Valkey 9" }
        guard level < FeatureLevel.transactions else { return "transactions and scripts across groups" }
        guard level < FeatureLevel.largeWrites else { return "atomic writes of this size" }
        return level <= FeatureLevel.collections
            ? "hashes, lists, sets, sorted sets and bit commands"
            : "keys of several slots, scripts at the leader, blocking commands, streams and databases"
    }

    func acceptsSequences(_ node: NodeID) -> Bool {
        core.cluster.connected[node]?.featureLevel ?? 0 >= FeatureLevel.sequences
    }

    package func requestLargeWrites() throws(ServiceError) -> Bool {
        assert(core.home.isCurrentOrIdle)
        guard !core.cluster.hasLargeWrites else { return true }
        let level = FeatureLevel.largeWrites
        core.controllerClient.tellController(
            try core.cluster.rise(to: UInt32(level), for: Self.features(ofLevel: level))
        )
        return false
    }

    package func requestLongStrings(toHold bytes: Int) {
        assert(core.home.isCurrentOrIdle)
        let level = FeatureLevel.longStrings
        guard core.cluster.featureLevel < level, bytes <= core.settings.limits.strings.lengthMax,
            let rise = try? core.cluster.rise(to: UInt32(level), for: Self.features(ofLevel: level))
        else { return }
        core.controllerClient.tellController(rise)
    }

    /// Queues or refuses a batch that must wait for a feature level; returns false if the caller should route it.
    func stopsAtGate(_ batch: borrowing RequestBatch, to sink: any ReplySink) -> Bool {
        guard gate.holds(sink) || mustWait(batch) else { return false }
        guard gate.requestCount < core.settings.leaderWaitersMax else {
            let error = ServiceError(.overloaded, "too many requests are waiting for the feature level; try again")
            for item in batch.items { sink.complete(item.tag, .failed(error)) }
            return true
        }
        gate.waiting.append((copy batch, sink, core.clock.monotonicNanoseconds + core.settings.leaderWaitNanoseconds))
        retryGate()
        return true
    }

    /// Whether a batch must wait for the cluster's feature level to rise.
    ///
    /// Reads change nothing, so they wait only if they could be forwarded to a node that runs an older release.
    private func mustWait(_ batch: borrowing RequestBatch) -> Bool {
        guard batch.featureLevel > core.cluster.featureLevel, !core.settings.plantedBugs.contains(.logsCollectionsEarly)
        else {
            return false
        }
        return batch.items.contains { $0.featureLevel > core.cluster.featureLevel && $0.isWrite }
            || core.cluster.connected.values.contains { $0.featureLevel < batch.featureLevel }
    }

    /// Retries the batches that wait for a feature level, and asks group 0 to raise the level if necessary.
    ///
    /// Batches that have waited too long fail.
    package func retryGate() {
        assert(core.home.isCurrentOrIdle)
        guard !gate.isEmpty else { return }
        let now = core.clock.monotonicNanoseconds
        func raising(for batch: borrowing RequestBatch) -> Result<ControllerCommand, ServiceError> {
            let level = batch.featureLevel
            return Result { () throws(ServiceError) in
                try core.cluster.rise(to: UInt32(level), for: Self.features(ofLevel: level))
            }
        }
        for (batch, sink, until) in exchange(&gate.waiting, with: []) {
            if gate.holds(sink) || (mustWait(batch) && until > now && core.lifecycle.retirement == nil) {
                gate.waiting.append((batch, sink, until))
            } else if mustWait(batch), core.lifecycle.retirement == nil {
                let error =
                    if case .failure(let refusal) = raising(for: batch) { refusal } else { core.leaders.noLeaderError }
                routePastGate(
                    batch.limited(toLevel: core.cluster.featureLevel) { sink.complete($0, .failed(error)) },
                    to: sink
                )
            } else {
                routePastGate(batch, to: sink)
            }
        }
        for level in Set(gate.waiting.map(\.batch.featureLevel)).ordered() where level > core.cluster.featureLevel {
            if let command = try? core.cluster.rise(to: UInt32(level), for: Self.features(ofLevel: level)) {
                core.controllerClient.tellController(command)
            }
        }
        core.turnEnd.ask()
    }
}
