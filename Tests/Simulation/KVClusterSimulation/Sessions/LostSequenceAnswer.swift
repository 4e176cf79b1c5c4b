import KVBase
import KVNode
import KVReplication
import KVRequests
import KVSimulation
import KVTransport

/// Breaks a link just after it has carried a sequence, which then runs while its sender gets no outcome.
///
/// Random faults seldom hit that moment. It happens at most once in a run, because unknown outcomes slow the search.
final class LostSequenceAnswer {
    private let stage: SessionStage
    private var hasHappened = false

    init(_ stage: SessionStage) { self.stage = stage }

    func observe(_ message: PeerMessage, from sender: NodeID, to leader: NodeID) {
        guard !hasHappened, Self.hasSequence(message), stage.random.chance(0.1) else { return }
        hasHappened = true
        stage.count(.lostSequenceAnswer)
        let network = stage.cluster.network
        network.cut(leader, sender)
        // The end of another fault may heal the cut before the next regular probe.
        stage.causes.probe()
        stage.world.after(5_000_000) { network.drop(leader, sender) }
        stage.world.after(2 * SessionWorkload.probeNanoseconds) { network.heal() }
    }

    private static func hasSequence(_ message: PeerMessage) -> Bool {
        guard case .requests(let requests) = message else { return false }
        var batch = RequestBatch()
        _ = try? requests.payload.withUnsafeBytes { try ProxyFormat.decodeRequests($0, into: &batch) }
        return batch.items.contains { item in batch.withRequest(item) { Request.isSequence($0, item.operation) } }
    }
}
