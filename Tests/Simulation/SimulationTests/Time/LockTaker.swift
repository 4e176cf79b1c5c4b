import KVBase
import KVNode
import KVRequests
import KVSimulation

@testable import KVClusterSimulation

/// Takes locks, and checks every 20 ms whether they still exist, at each node in turn.
// SENDABLE: the simulator runs in one thread.
final class LockTaker: ReplySink, @unchecked Sendable {
    private let world: SimulatedWorld
    private let cluster: SimulatedCluster
    private var taken: [UInt64] = []
    private var ended: [Int: UInt64] = [:]
    private var asked = 0
    /// The expiry times of the locks that were taken with an absolute deadline.
    private var moments: [Int: UInt64] = [:]

    /// How long each lock lasted, in milliseconds; 0 if it never ended.
    var lives: [UInt64] { taken.indices.map { number in ended[number].map { ($0 - taken[number]) / 1_000_000 } ?? 0 } }

    init(_ plain: ScriptedCluster) { (world, cluster) = (plain.world, plain.cluster) }

    /// Takes a five-second lock; with `untilMoment`, the expiry is an absolute time computed from a correct clock.
    func take(untilMoment: Bool = false) {
        let number = taken.count
        taken.append(0)
        let moment = SimulatedClock(world).wallMilliseconds + 5_000
        if untilMoment { moments[number] = moment }
        let expiry = untilMoment ? Expiry.at(milliseconds: moment) : .after(milliseconds: 5_000)
        submit(UInt64(number)) { $0.put($1, $1, tag: UInt64(number), expiry: expiry) }
    }

    private func look(_ number: Int) {
        guard ended[number] == nil else { return }
        submit(1_000 + UInt64(number)) { $0.get($1, tag: 1_000 + UInt64(number)) }
        world.after(20_000_000) { [self] in look(number) }
    }

    private func submit(_ tag: UInt64, _ fill: (inout RequestBatch, UnsafeRawBufferPointer) -> Void) {
        var batch = RequestBatch()
        Array("lock-\(tag % 1_000)".utf8).withUnsafeBytes { fill(&batch, $0) }
        let (live, filled) = (cluster.live, batch)
        guard !live.isEmpty else { return }
        asked += 1
        let host = live[asked % live.count]
        host.home?.execute { host.node?.submit(filled, to: self) }
    }

    func complete(_ tag: UInt64, _ reply: borrowing Reply) {
        let number = Int(tag % 1_000)
        if tag < 1_000 {
            guard reply.outcome == .done else { return }
            taken[number] = world.now
            look(number)
        } else if let moment = moments[number], reply.outcome == .found,
            max(reply.expiresAt, moment) - min(reply.expiresAt, moment) > 1_000
        {
            // The reported expiry differs from the requested one, so count the lock as lost.
            ended[number] = taken[number]
        } else if reply.outcome == .absent, ended[number] == nil {
            ended[number] = world.now
        }
    }
}
