import KVBase
import KVNode
import KVReplication
import KVRequests
import KVShard
import KVSimulation
import KVTransport

/// Delays the steps of rounds on the network, and sends logged steps a second time.
struct StepDisorder {
    private let caller: Caller
    private let rounds: RoundLedger

    private var random: SeededRandomness { caller.random }

    init(_ caller: Caller, _ rounds: RoundLedger) { (self.caller, self.rounds) = (caller, rounds) }

    func begin() {
        caller.cluster.network.intercepts = delays
        repeatStep()
    }

    private func delays(_ message: PeerMessage, from: NodeID, to: NodeID) -> Bool {
        guard case .requests = message, !caller.isStopped, random.chance(0.02), !message.steps.isEmpty else {
            return false
        }
        rounds.count(.delayed)
        let (cluster, life) = (caller.cluster, caller.cluster.host(from).life)
        cluster.world.after(UInt64(random.below(random.chance(0.2) ? 800_000_000 : 20_000_000))) {
            if cluster.host(from).life == life { cluster.network.resend(message, from: from, to: to) }
        }
        return true
    }

    private func repeatStep() {
        caller.pause(times: 5) {
            if let (command, slot) = random.pick(Array(rounds.steps.suffix(random.chance(0.7) ? 8 : 200))) {
                rounds.count(.repeated)
                random.pick(caller.hosts())?.node?.submit(command.batch(in: slot), to: CallbackSink { _ in })
            }
            repeatStep()
        }
    }
}

extension PeerMessage {
    /// The steps of rounds that the message forwards; empty if it carries anything else too.
    var steps: [RoundCommand] {
        guard case .requests(let requests) = self else { return [] }
        var batch = RequestBatch()
        _ = try? requests.payload.withUnsafeBytes { try ProxyFormat.decodeRequests($0, into: &batch) }
        let steps = batch.items.compactMap { batch.withRequest($0, RoundCommand.init(request:)) }
        return steps.count == batch.items.count ? steps : []
    }
}
