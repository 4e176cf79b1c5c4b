import KVBase
import KVRaft
import KVReplication

/// What must hold at every step of a run, whatever goes wrong: checked as nodes apply entries and change roles.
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

    /// What stands at a place of a log in a term, and the term of what stands before it.
    private struct Written: Equatable {
        let checksum: UInt32
        let previousTerm: Term
    }

    /// What a replica told others in its newest term that it holds.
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

    /// A node applied an entry: every node that ever applies one at this place must apply the same.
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

    /// Commands never carry an earlier time than those before them.
    private mutating func checkTime(_ entry: AppliedEntry, _ node: NodeID, _ group: GroupID) {
        guard entry.hasCommands else { return }
        let last = lastCommands.updateValue(entry, forKey: Holder(node: node, group: group))
        guard let last, last.index < entry.index, last.time > entry.time else { return }
        report("logged time never goes back", "node \(node), group \(group): \(entry) after \(last)")
    }

    /// Checks the quarantines, leaders and served shards of all running nodes.
    mutating func inspect(_ cluster: SimulatedCluster) {
        let options = cluster.options
        for host in cluster.live {
            let isDiskAtFault = !options.faults.isDisjoint(with: .disk)
            // Disk damage is found by the replica itself, and a shard that moved while a node was away is fetched; what differs from the
            // others was done by a bug.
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

    /// A node leads a group in a term: nobody else ever does.
    mutating func leads(_ node: NodeID, _ group: GroupID, _ term: Term) {
        let reign = Reign(group: group, term: term)
        if let known = leaders[reign], known != node {
            report("one leader per term", "nodes \(known) and \(node) both lead group \(group) in term \(term)")
        }
        leaders[reign] = node
    }

    /// A group's leader serves a shard under an epoch: no other group ever does.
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

    /// A message leaves a node: what it acknowledges or grants is on the disk for good, and entries of the same place and term are the same, with
    /// the same before them, in every log.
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
        // A group that returns to a node has a new replica there, with an empty log.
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

    /// A node opened what its disk holds after a crash: whatever was cut or torn, nothing of it was told to anybody.
    ///
    /// In a newer term another leader may have replaced what was acknowledged.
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

    /// A node's disk is another one.
    mutating func lostDisk(_ node: NodeID) {
        words = words.filter { $0.key.node != node }
    }

    mutating func report(_ invariant: String, _ details: String) {
        if violation == nil { violation = SimulationViolation(invariant, details) }
    }
}
