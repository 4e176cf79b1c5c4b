import KVBase
import KVRaft
import KVReplication

/// Safety invariants, checked whenever nodes apply entries or change roles.
struct Invariants {
    private struct LogPosition: Hashable {
        let group: GroupID
        let index: LogIndex
    }

    private struct Reign: Hashable {
        let group: GroupID
        let term: Term
    }

    private struct Ownership: Hashable {
        let shard: ShardID
        let epoch: Epoch
    }

    private var owners: [Ownership: GroupID] = [:]

    private struct Holder: Hashable {
        let node: NodeID
        let group: GroupID
    }

    private struct WrittenPosition: Hashable {
        let position: LogPosition
        let term: Term
    }

    /// The entry at one index and term, with the term of its predecessor.
    private struct Written: Equatable {
        let checksum: UInt32
        let previousTerm: Term
    }

    /// The vote and the highest acknowledged index that a replica has sent in its latest term.
    private struct Word {
        var replica: ReplicaID
        var term: Term
        var index: LogIndex = 0
        var vote: ReplicaID?
    }

    private var applied: [LogPosition: AppliedEntry] = [:]
    private var words: [Holder: Word] = [:]
    private var lastCommands: [Holder: AppliedEntry] = [:]
    private var written: [WrittenPosition: Written] = [:]
    private var leaders: [Reign: NodeID] = [:]
    private(set) var appliedCount = 0
    private(set) var violation: SimulationViolation?

    var elections: Int { leaders.count }

    /// Checks that all nodes apply the same entry at each index.
    mutating func applied(_ node: NodeID, _ group: GroupID, _ entry: AppliedEntry) {
        appliedCount += 1
        checkTime(entry, node, group)
        let position = LogPosition(group: group, index: entry.index)
        if let known = applied[position] {
            guard known != entry else { return }
            report(
                "committed entries never change",
                "node \(node) applied \(entry) at \(entry.index) of group \(group), where \(known) was applied before"
            )
        } else {
            applied[position] = entry
        }
    }

    /// Checks that the timestamps of commands in the log never decrease.
    private mutating func checkTime(_ entry: AppliedEntry, _ node: NodeID, _ group: GroupID) {
        guard entry.hasCommands else { return }
        let last = lastCommands.updateValue(entry, forKey: Holder(node: node, group: group))
        guard let last, last.index < entry.index, last.time > entry.time else { return }
        report("logged time never goes back", "node \(node), group \(group): \(entry) after \(last)")
    }

    /// Checks the quarantines, leaders and served shards of all running nodes.
    mutating func inspect(_ cluster: SimulatedCluster) {
        let options = cluster.options
        if violation == nil, options.race == nil { violation = cluster.rounds?.violation ?? cluster.etcd?.violation }
        for host in cluster.live {
            let isDiskAtFault = !options.faults.isDisjoint(with: .disk)
            // Quarantines for disk damage or for a missed shard move are expected. Divergence between replicas is a
            // bug.
            if !options.expectsRebuild,
                let found = host.node?.quarantines.first(where: {
                    $0.reason.contains("differs")
                        || !isDiskAtFault && !$0.reason.contains("is not available on this node")
                })
            {
                report(
                    "replicas equal while they run",
                    "node \(host.id), group \(found.group): \(found.reason)"
                )
            }
            for reign in host.node?.reigns ?? [] { leads(host.id, reign.group, reign.term) }
            for served in host.node?.servedShards ?? [] {
                serves(host.id, served.shard, served.epoch, served.group)
            }
        }
    }

    /// Checks that a group has at most one leader in each term.
    mutating func leads(_ node: NodeID, _ group: GroupID, _ term: Term) {
        let reign = Reign(group: group, term: term)
        if let known = leaders[reign], known != node {
            report("one leader per term", "nodes \(known) and \(node) both lead group \(group) in term \(term)")
        }
        leaders[reign] = node
    }

    /// Checks that at most one group serves a shard in each epoch.
    mutating func serves(_ node: NodeID, _ shard: ShardID, _ epoch: Epoch, _ group: GroupID) {
        let ownership = Ownership(shard: shard, epoch: epoch)
        if let known = owners[ownership], known != group {
            report(
                "one group serves a shard under an epoch",
                "groups \(known) and \(group) (led by node \(node)) both serve shard \(shard) under epoch \(epoch)"
            )
        }
        owners[ownership] = group
    }

    /// Records the acknowledgments and votes in an outgoing message, which must be durable.
    ///
    /// It also checks log matching: entries with the same index and term are equal, and have equal predecessors.
    mutating func told(_ node: NodeID, _ group: GroupID, _ message: Message) {
        let acknowledged: LogIndex?
        switch message.payload {
        case .append(let append): return compare(append, node, group)
        case .appendAccepted(let index): acknowledged = index
        case .voteResponse(let response) where response.isGranted: acknowledged = nil
        default: return
        }
        let holder = Holder(node: node, group: group)
        var word = words[holder] ?? Word(replica: message.from, term: message.term)
        // If a group is moved back to a node, the node gets a new replica with an empty log.
        if message.term > word.term || message.from != word.replica {
            word = Word(replica: message.from, term: message.term)
        }
        guard message.term == word.term else { return }
        if let acknowledged { word.index = max(word.index, acknowledged) } else { word.vote = message.to }
        words[holder] = word
    }

    private mutating func compare(_ append: Message.Append, _ node: NodeID, _ group: GroupID) {
        var previousTerm = append.previousTerm
        for entry in append.entries {
            let position = WrittenPosition(position: LogPosition(group: group, index: entry.index), term: entry.term)
            let found = Written(checksum: entry.checksum, previousTerm: previousTerm)
            previousTerm = entry.term
            let known = written.updateValue(found, forKey: position) ?? found
            guard known != found else { continue }
            report("log matching", "node \(node) sends \(found) at \(position), where \(known) was sent before")
        }
    }

    /// Checks that a restarted replica still has everything that it acknowledged or promised.
    ///
    /// In a newer term, another leader may have replaced acknowledged entries.
    mutating func cameBack(_ node: NodeID, _ replica: GroupReplica) {
        let found = (group: replica.id, term: replica.term, vote: replica.vote, lastIndex: replica.lastIndex)
        guard let word = words[Holder(node: node, group: found.group)], word.replica == replica.replica,
            found.term <= word.term
        else { return }
        guard found.term < word.term || found.lastIndex < word.index || (word.vote != nil && word.vote != found.vote)
        else { return }
        report(
            "what was acknowledged outlasts a crash",
            "node \(node) told of \(word) in group \(found.group) and came back with \(found)"
        )
    }

    /// Forgets the votes and acknowledgments of a node whose disk was wiped.
    mutating func lostDisk(_ node: NodeID) {
        words = words.filter { $0.key.node != node }
    }

    mutating func report(_ invariant: String, _ details: String) {
        if violation == nil { violation = SimulationViolation(invariant, details) }
    }
}
