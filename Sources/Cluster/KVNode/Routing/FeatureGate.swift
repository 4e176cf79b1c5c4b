import KVBase
import KVController
package import KVRequests
import Synchronization

// An older program cannot apply a log entry with newer requests. So the first such write waits here until every member has
// confirmed its version and group 0 has raised the feature level.

/// Batches that wait for a higher feature level, with the later batches of the same clients behind them.
struct FeatureGate {
    typealias Waiting = (batch: RequestBatch, sink: any ReplySink, until: UInt64)

    var waiting: [Waiting] = []

    var isEmpty: Bool { waiting.isEmpty }
    var requestCount: Int { waiting.reduce(0) { $0 + $1.batch.items.count } }

    func holds(_ sink: any ReplySink) -> Bool { waiting.contains { $0.sink === sink } }
}

extension Node {
    package var featureLevel: UInt8 { clusterLevel.load(ordering: .relaxed) }

    private static func features(ofLevel level: UInt8) -> String {
        guard level < FeatureLevel.largeWrites else { return "atomic writes of this size" }
        return level <= FeatureLevel.collections
            ? "hashes, lists, sets, sorted sets and bit commands"
            : "keys of several slots, scripts at the leader, blocking commands, streams and databases"
    }

    /// Lets this node's leaders run programs.
    package func setProgramRunner(_ runner: any ProgramRunner) { onHome { [self] in host.programRunner = runner } }

    package var hasLargeWrites: Bool { featureLevel >= FeatureLevel.largeWrites }

    package func requestLargeWrites() throws(ServiceError) -> Bool {
        guard !hasLargeWrites else { return true }
        let level = FeatureLevel.largeWrites
        tellController(try rise(to: UInt32(level), for: Self.features(ofLevel: level)))
        return false
    }

    func noteFeatureLevel() {
        clusterLevel.store(UInt8(clamping: controller.state.featureLevel), ordering: .relaxed)
        shareLayout()
    }

    /// Whether the batch was kept, or handled here.
    func stopsAtGate(_ batch: borrowing RequestBatch, to sink: any ReplySink) -> Bool {
        guard gate.holds(sink) || mustWait(batch) else { return false }
        guard gate.requestCount < settings.leaderWaitersMax else {
            let error = ServiceError(.overloaded, "too many requests are waiting for the feature level; try again")
            for item in batch.items { sink.complete(item.tag, .failed(error)) }
            return true
        }
        gate.waiting.append((copy batch, sink, clock.monotonicNanoseconds + settings.leaderWaitNanoseconds))
        retryGate()
        return true
    }

    /// Reads change nothing, so they pass without raising the level, unless they could reach an older node.
    private func mustWait(_ batch: borrowing RequestBatch) -> Bool {
        guard batch.featureLevel > featureLevel, !settings.plantedBugs.contains(.logsCollectionsEarly) else {
            return false
        }
        return batch.items.contains { $0.featureLevel > featureLevel && $0.isWrite }
            || connected.values.contains { $0.featureLevel < batch.featureLevel }
    }

    /// Routes the batches that may pass now, refuses those that have waited too long, and asks for the level.
    func retryGate() {
        guard !gate.isEmpty else { return }
        let now = clock.monotonicNanoseconds
        func raising(for batch: borrowing RequestBatch) -> Result<ControllerCommand, ServiceError> {
            let level = batch.featureLevel
            return Result { () throws(ServiceError) in try rise(to: UInt32(level), for: Self.features(ofLevel: level)) }
        }
        for (batch, sink, until) in exchange(&gate.waiting, with: []) {
            if gate.holds(sink) || (mustWait(batch) && until > now && retirement == nil) {
                gate.waiting.append((batch, sink, until))
            } else if mustWait(batch), retirement == nil {
                let error = if case .failure(let refusal) = raising(for: batch) { refusal } else { noLeaderError }
                routePastGate(batch.limited(toLevel: featureLevel) { sink.complete($0, .failed(error)) }, to: sink)
            } else {
                routePastGate(batch, to: sink)
            }
        }
        for level in Set(gate.waiting.map(\.batch.featureLevel)).ordered() where level > featureLevel {
            if let command = try? rise(to: UInt32(level), for: Self.features(ofLevel: level)) {
                tellController(command)
            }
        }
        turnEnd.ask()
    }
}
