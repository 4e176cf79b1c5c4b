import KVBase
import KVController
import KVNode
import KVRaft
import KVReplication

/// The rules that keep a group's data safe while its replicas come and go.
///
/// The checks inspect the replicas directly, never the reports on which group 0 relies.
struct ReplicaInvariants {
    /// A group as of the newest entry that any replica has applied.
    struct History {
        var index: LogIndex = 0
        var term: Term = 0
        var configuration = Configuration()
        /// Every replica that the group ever had.
        var nodes: [ReplicaID: NodeID] = [:]
        /// The index of the configuration in which each former voter lost its vote.
        var lostVoteAt: [ReplicaID: LogIndex] = [:]
        /// The replicas that group 0 has forgotten.
        var gone: Set<ReplicaID> = []
        /// The replicas whose disks the simulator has emptied.
        var wiped: Set<ReplicaID> = []
        var isRemoved = false

        var voterNodes: [NodeID] { configuration.voters.compactMap { nodes[$0] }.sorted() }
    }

    private struct Campaign: Hashable {
        let group: GroupID
        let term: Term
        let candidate: ReplicaID
    }

    private unowned let cluster: SimulatedCluster
    private(set) var groups: [GroupID: History] = [:]
    private var votes: [Campaign: Set<ReplicaID>] = [:]
    private var won: Set<Campaign> = []
    private(set) var violation: SimulationViolation?

    init(_ cluster: SimulatedCluster) { self.cluster = cluster }

    // MARK: Groups

    /// Treats the entries that a replica has applied as known.
    mutating func start(after replica: GroupReplica) { groups[replica.id] = History(index: replica.appliedIndex) }

    /// Checks an entry that no replica had applied before.
    mutating func firstApplied(_ entry: AppliedEntry, by replica: GroupReplica) {
        var history = groups[replica.id] ?? History()
        (history.index, history.term) = (entry.index, entry.term)
        let (old, new) = (history.configuration, replica.configuration)
        if new != old {
            history.configuration = new
            history.nodes.merge(replica.replicaNodes) { known, _ in known }
            for id in old.replicas where old.isVoter(id) && !new.isVoter(id) { history.lostVoteAt[id] = entry.index }
            if let back = new.replicas.first(where: history.gone.contains) {
                report("a replica that is gone never returns", "group \(replica.id) adds \(back) at \(entry.index)")
            }
        }
        groups[replica.id] = history
        if !history.isRemoved, let nodes = quorum(of: replica.id, lacking: { $0.lastIndex >= entry.index }) {
            report(
                "every majority holds each committed entry",
                "nodes \(nodes) lack entry \(entry.index) of group \(replica.id)"
            )
        }
    }

    /// Counts the votes that are sent, and checks each new leader at its first append.
    mutating func sent(_ message: Message, of group: GroupID, by node: NodeID) {
        switch message.payload {
        case .voteResponse(let response) where response.isGranted:
            votes[Campaign(group: group, term: message.term, candidate: message.to), default: []].insert(message.from)
        case .append:
            let campaign = Campaign(group: group, term: message.term, candidate: message.from)
            if won.insert(campaign).inserted { check(campaign, wonOn: node) }
        default: break
        }
    }

    private mutating func check(_ campaign: Campaign, wonOn node: NodeID) {
        guard let leader = cluster.host(node).node?.hostedReplica(of: campaign.group) else { return }
        let voters = votes[campaign, default: []].union([campaign.candidate])
        let text = "node \(node) leads group \(campaign.group) in term \(campaign.term)"
        if !leader.configuration.hasQuorum(of: voters.contains) {
            report(
                "a leader has the votes of a majority",
                "\(text) with the votes of \(voters.sorted()) in \(leader.configuration)"
            )
        }
        if let history = groups[campaign.group], history.gone.contains(campaign.candidate), campaign.term > history.term
        {
            report("a replica that is gone is never elected", text)
        }
    }

    /// Checks that a replica is no longer needed when its node starts deleting it or group 0 stops listing it.
    mutating func givenUp(_ replica: ReplicaID, of group: GroupID) {
        guard let history = groups[group], !history.isRemoved else { return }
        groups[group]?.gone.insert(replica)
        let name = "no replica is given up while its group may need it"
        if history.configuration.contains(replica) {
            report(name, "replica \(replica) of group \(group) is still in \(history.configuration)")
        } else if let index = history.lostVoteAt[replica],
            let nodes = quorum(of: group, lacking: { $0.commitIndex >= index })
        {
            report(name, "nodes \(nodes) still count the vote of replica \(replica) of group \(group)")
        }
    }

    mutating func lostDisk(_ node: NodeID) {
        for (group, history) in groups { groups[group]?.wiped.formUnion(history.nodes.filter { $1 == node }.keys) }
    }

    // MARK: Group 0

    /// Checks a replica that is new in group 0's state.
    mutating func placed(_ replica: ReplicaID, of group: GroupID, on node: NodeID) {
        if let history = groups[group], history.isRemoved || history.gone.contains(replica) {
            report("no number is used twice", "replica \(replica) of group \(group) is placed on node \(node)")
        }
        groups[group, default: History()].nodes[replica] = node
    }

    mutating func removed(_ group: GroupID) { groups[group]?.isRemoved = true }

    /// Checks that every voter of a shard's new owner is on a node that has a replica of the former owner.
    mutating func moved(_ shard: ShardID, from source: GroupID, to target: GroupID) {
        guard let giver = groups[source], let taker = groups[target], taker.index > 0 else { return }
        let holders = giver.configuration.replicas.compactMap { giver.nodes[$0] }
        guard !taker.voterNodes.allSatisfy(holders.contains) else { return }
        report(
            "a shard moves only to nodes that hold it",
            "shard \(shard) goes from group \(source) on \(holders) to group \(target) on \(taker.voterNodes)"
        )
    }

    /// Checks that after a move settles, every majority of the new group includes a replica with the shard.
    mutating func settled(_ shard: ShardID, _ epoch: Epoch, in group: GroupID) {
        let nodes = quorum(of: group) { $0.tablet(of: shard).map { $0.presentEpoch >= epoch } ?? false }
        guard let nodes else { return }
        report("every majority holds a settled shard", "nodes \(nodes) of group \(group) lack shard \(shard)")
    }

    /// Returns the nodes for whose replicas `property` is false, or nil if those nodes are too few to form a quorum.
    ///
    /// A host that is down cannot be inspected, so `property` is assumed to hold there.
    private func quorum(of group: GroupID, lacking property: (GroupReplica) -> Bool) -> [NodeID]? {
        guard let history = groups[group], history.index > 0 else { return nil }
        func lacks(_ id: ReplicaID) -> Bool {
            guard !history.wiped.contains(id), let node = history.nodes[id].flatMap({ cluster.host($0).node }) else {
                return false
            }
            return node.hostedReplica(of: group).map { $0.replica != id || !property($0) } ?? true
        }
        guard history.configuration.hasQuorum(of: lacks) else { return nil }
        return history.configuration.replicas.filter(lacks).compactMap { history.nodes[$0] }
    }

    private mutating func report(_ invariant: String, _ details: String) {
        if violation == nil { violation = SimulationViolation(invariant, details) }
    }
}

extension Configuration {
    /// Whether the replicas that match the predicate form a quorum.
    ///
    /// This deliberately does not use `JointQuorum`, because that type is part of the code under test.
    fileprivate func hasQuorum(of counts: (ReplicaID) -> Bool) -> Bool {
        voters.count(where: counts) * 2 > voters.count
            && (!isJoint || outgoing.count(where: counts) * 2 > outgoing.count)
    }
}
