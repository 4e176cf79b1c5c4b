import KVRequests
import KVSimulation

/// Records when the nodes of a run met each limit.
// SENDABLE: the simulator runs in one thread.
final class LimitLedger: @unchecked Sendable {
    private let world: SimulatedWorld
    private var excesses: [Limit: [UInt64]] = [:]
    private(set) var met: Set<Limit> = []

    init(_ world: SimulatedWorld) { self.world = world }

    func noteExcess(of limit: Limit) {
        met.insert(limit)
        if excesses[limit]?.last != world.now { excesses[limit, default: []].append(world.now) }
    }

    func noteRefusal(at limit: Limit) { met.insert(limit) }

    func wasExceeded(_ limit: Limit, during span: ClosedRange<UInt64>) -> Bool {
        excesses[limit]?.contains(where: span.contains) == true
    }
}
