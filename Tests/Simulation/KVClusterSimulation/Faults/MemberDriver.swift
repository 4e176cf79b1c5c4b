import KVBase
import KVNode
import KVRequests
import KVService
import KVSimulation

/// An administrator who randomly adds, removes and replaces hosts, including wiped ones, and transfers leadership.
///
/// It relies on the member list of group 0's leader.
// SENDABLE: the simulator runs in one thread.
final class MemberDriver: @unchecked Sendable {
    private let world: SimulatedWorld
    private let cluster: SimulatedCluster
    private let randomness: SeededRandomness
    private var isStopped = false
    private var ended: UInt64 = 0
    /// The members, as last reported by the leader of group 0.
    private(set) var members: Set<NodeID>
    private(set) var changes = 0
    private(set) var changesDone = 0
    private(set) var transfers = 0
    private var isOpen = false
    /// The last observed membership, for failure reports.
    private(set) var lastSeen = "never seen"
    /// Hosts whose membership change has an unknown outcome.
    private var uncertain: Set<NodeID> = []
    private var wasSteady = false

    init(_ world: SimulatedWorld, _ cluster: SimulatedCluster) {
        self.world = world
        self.cluster = cluster
        randomness = world.randomness.split()
        members = Set(cluster.hosts.filter(\.isWanted).map(\.id))
    }

    /// Whether all changes have finished, allowing three seconds for requests still in flight.
    var isSteady: Bool { isStopped && wasSteady && world.now > ended + 3_000_000_000 }

    func begin() {
        look()
        act()
    }

    /// Stops making changes, but keeps polling until all have finished.
    func end() {
        isStopped = true
        ended = world.now
        wasSteady = false
    }

    private func act() {
        world.after(200_000_000 + UInt64(randomness.below(1_200_000_000))) { [self] in
            guard !isStopped else { return }
            if randomness.chance(0.4) { transfer() } else { change() }
            act()
        }
    }

    private func transfer() {
        let live = cluster.live
        guard !live.isEmpty, let node = live[randomness.below(live.count)].node else { return }
        node.transferLeadership(of: nil, to: nil) { [self] result in
            if case .success(let done) = result { transfers += done.filter { $0.leader == $0.target }.count }
        }
    }

    // MARK: Changes

    private func change() {
        guard !isOpen else { return }
        let present = members.sorted()
        let absent = cluster.hosts.map(\.id).filter { !members.contains($0) }
        let one = present[randomness.below(present.count)]
        switch randomness.below(4) {
        case 0:
            if let new = absent.first {
                bring(new, .add(new, peerAddress: SimulatedCluster.address(new), staysLearner: false))
            }
        case 1:
            if present.count > 1 { ask(.remove(one)) { _ in } }
        case 2:
            if let new = absent.last { bring(new, .replace(one, by: new, peerAddress: SimulatedCluster.address(new))) }
        default:
            // Wipe the host's data, and replace the node with a new one that has the same id.
            guard present.count > 2 else { return }
            bring(one, .replace(one, by: one, peerAddress: SimulatedCluster.address(one)))
        }
    }

    /// Requests a change that adds a host, and starts that host with an empty disk once the change is accepted.
    private func bring(_ id: NodeID, _ change: MemberChange) {
        // If the reply is lost, the leader's member list shows the outcome.
        let wasUncertain = !uncertain.insert(id).inserted
        ask(change) { [self] error in
            if error == nil, uncertain.contains(id) { restart(id) }
            // Even if this request is refused, an earlier one with an unknown outcome may still take effect.
            if let code = error?.code, [.conflict, .notFound, .notLeader].contains(code), !wasUncertain {
                uncertain.remove(id)
            }
        }
    }

    private func restart(_ id: NodeID) {
        uncertain.remove(id)
        let host = cluster.host(id)
        // Do not wipe a host that is already joining, because the leader may have recorded its incarnation.
        if host.isWanted, host.node == nil, host.domain != nil, !members.contains(id) { return }
        cluster.wipe(host)
        host.isFounder = false
        host.isWanted = true
        cluster.start(host)
    }

    private func ask(_ change: MemberChange, _ completion: @escaping @Sendable (ServiceError?) -> Void) {
        guard let leader else { return completion(ServiceError(.notLeader, "nobody leads")) }
        leader.change(change) { [self] result in
            var error: ServiceError?
            switch result {
            case .success(true): error = nil
            case .success(false): error = ServiceError(.conflict, "it is so already")
            case .failure(let found): error = found
            }
            if error == nil {
                changes += 1
                isOpen = true
                wasSteady = false
            }
            completion(error)
        }
    }

    // MARK: Polling

    /// The node that leads group 0 in the highest term.
    private var leader: Node? { cluster.leader(of: .controller)?.node }

    private func look() {
        world.after(100_000_000) { [self] in
            guard let leader else { return look() }
            leader.members { [self] result in
                guard case .success(let known) = result else { return }
                members = Set(known.members.filter { $0.state != "awaited" }.map { NodeID(reported: $0.id) })
                lastSeen = known.members.map { member in
                    "member \(member.id) \(member.state) \(member.replicas.map { "\($0.group):\($0.role)#\($0.replica)" })"
                }.joined(separator: "; ")
                // An awaited member in `uncertain` shows that an earlier change with an unknown outcome did take
                // effect.
                for member in known.members where member.state == "awaited" {
                    let id = NodeID(reported: member.id)
                    if uncertain.contains(id) { restart(id) }
                }
                wasSteady = known.members.allSatisfy(\.isSteady)
                if !wasSteady { isOpen = true }
                if wasSteady, isOpen {
                    isOpen = false
                    changesDone += 1
                }
            }
            look()
        }
    }
}
