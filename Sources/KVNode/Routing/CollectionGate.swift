import KVBase
import KVController
package import KVService
import Synchronization

// An older program cannot apply a log entry that uses collections. So the first such write waits here until every member has
// confirmed its version and group 0 has raised the feature level.

/// Batches that wait for the feature level of collections, with the later batches of the same clients behind them.
struct CollectionGate {
    typealias Waiting = (batch: RequestBatch, sink: any ReplySink, until: UInt64)

    var waiting: [Waiting] = []

    var isEmpty: Bool { waiting.isEmpty }
    var requestCount: Int { waiting.reduce(0) { $0 + $1.batch.items.count } }

    func holds(_ sink: any ReplySink) -> Bool { waiting.contains { $0.sink === sink } }
}

extension Node {
    package static let levelOfCollections: UInt32 = 4
    private static let feature = "hashes, lists, sets, sorted sets and bit commands"

    package var hasCollections: Bool { allowsCollections.load(ordering: .relaxed) }

    /// Lets this node's leaders run programs.
    package func setProgramRunner(_ runner: any ProgramRunner) { onHome { [self] in host.programRunner = runner } }

    func noteFeatureLevel() {
        allowsCollections.store(controller.state.featureLevel >= Self.levelOfCollections, ordering: .relaxed)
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
        guard batch.usesCollections, !hasCollections, !settings.plantedBugs.contains(.logsCollectionsEarly) else {
            return false
        }
        return batch.items.contains { $0.usesCollections && $0.isWrite }
            || connected.values.contains { $0.featureLevel < Self.levelOfCollections }
    }

    /// Routes the batches that may pass now, refuses those that have waited too long, and asks for the level.
    func retryGate() {
        guard !gate.isEmpty else { return }
        let now = clock.monotonicNanoseconds
        let command = Result { () throws(ServiceError) in try rise(to: Self.levelOfCollections, for: Self.feature) }
        for (batch, sink, until) in exchange(&gate.waiting, with: []) {
            if gate.holds(sink) || (mustWait(batch) && until > now && retirement == nil) {
                gate.waiting.append((batch, sink, until))
            } else if mustWait(batch), retirement == nil {
                let error = if case .failure(let refusal) = command { refusal } else { noLeaderError }
                routePastGate(batch.withoutCollections { sink.complete($0, .failed(error)) }, to: sink)
            } else {
                routePastGate(batch, to: sink)
            }
        }
        if !gate.isEmpty, case .success(let command) = command { tellController(command) }
        turnEnd.ask()
    }
}
