import KVBase
import KVController
import KVService

/// The cluster as it will be when all steps that are under way have finished.
///
/// Hosts and groups are sorted by id and refer to each other by index, so equal inputs give equal decisions.
struct Layout {
    struct Host {
        let id: NodeID
        let zoneName: String
        /// Identifies the host's zone; a host without a zone gets a unique value.
        let zone: Int
        /// Whether the node answers and is not shutting down.
        let isUp: Bool
        /// Whether the node has been unreachable for `placement.repair_after`.
        let isLost: Bool
        /// Whether the node is being drained or removed.
        let isEmptying: Bool
        /// Whether the node should hold a share of the voters.
        let isHolder: Bool
        let isStandby: Bool
        /// Whether the node should hold a share of the standby replicas.
        let isStandbyHolder: Bool
        /// Whether the node's zone should hold the leaders.
        let isPreferred: Bool
        let isLogFull: Bool
        /// The node's storage capacity in bytes, or 0 if it is unknown.
        let capacityBytes: UInt64
        /// The groups in which the node votes.
        var groups: [Int] = []
        /// The total weight of the groups in which this node votes.
        var load = 0.0
        /// The total weight of the groups whose newest standby replica is on this node.
        var standbyLoad = 0.0
        /// The load that this node would have in a balanced cluster.
        var share = 0.0
        var bytes: UInt64 = 0
        /// The size of the replicas that are leaving the node but are not deleted yet.
        var leavingBytes: UInt64 = 0
        /// The cost of the node's incoming and outgoing transfers.
        var incoming = 0
        var outgoing = 0

        func isFilled(above part: Double, adding more: UInt64 = 0) -> Bool {
            capacityBytes > 0 && Double(bytes + more) > Double(capacityBytes) * part
        }

        func hasRoom(for more: UInt64, upTo part: Double) -> Bool { !isLogFull && !isFilled(above: part, adding: more) }

        var fillText: String {
            if isLogFull { return "the log disk of node \(id) is full" }
            // A node that holds no data and has a full disk reports a capacity of one byte, because 0 would mean
            // "unknown".
            if capacityBytes == 1 { return "node \(id) has no free space" }
            return "node \(id) holds \(Words.size(bytes)) of \(Words.size(capacityBytes))"
        }
    }

    /// A group that can own shards.
    struct Group {
        let id: GroupID
        let isPinned: Bool
        var shards: [ShardID] = []
        var weight = 0.0
        /// The number of the group's slots, in units of one initial shard's slot count.
        var width = 0.0
        /// The bytes that cleaning still has to remove from the group's shards.
        var foreignBytes: UInt64 = 0
        /// Whether one of the group's shards is being split, or cleaned after a split.
        var isSplitting = false
        var bytes: UInt64 = 0
        var voters: [Int] = []
        /// The replicas on nodes that were added as learners, outside the standby.
        var learners: [Int] = []
        /// The standby replicas, oldest first; the driver keeps the newest one that works.
        var standbys: [Int] = []
        /// The replicas without a vote whose zone has left the standby.
        var formerStandbys: [Int] = []
        /// The voters that are up and have caught up.
        var fit: [Int] = []
        var leader: Int?
        /// Whether a voter or a shard is being added to the group or removed from it.
        var isBusy = false

        var isHealthy: Bool { leader != nil && fit.count == voters.count }
        var isSmall: Bool { bytes <= Layout.smallBytesMax }
        var transferCost: Int { isSmall ? 1 : Layout.transferCost }
    }

    /// Balancing fills a node only up to this fraction of its capacity.
    static let fillMax = 0.8
    /// The fraction of capacity above which groups are moved off a node.
    ///
    /// Repairs and drains may fill a node up to this level.
    static let urgentFillMax = 0.88
    /// The weight of one transfer when it is counted against a node's transfer limit.
    ///
    /// The transfer of a small group (at most `smallBytesMax`) has a weight of 1 instead.
    static let transferCost = 4
    static let smallBytesMax: UInt64 = 8 << 20

    var hosts: [Host] = []
    var groups: [Group] = []
    private(set) var hostIndexes: [NodeID: Int] = [:]
    private(set) var groupIndexes: [GroupID: Int] = [:]
    /// The hosts that should hold a share of the data.
    private(set) var holders: [Int] = []
    /// The hosts that should hold a share of the standby replicas.
    private(set) var standbyHolders: [Int] = []
    private(set) var totalWeight = 0.0

    init(_ situation: Situation) {
        addHosts(situation)
        addGroups(situation)
        for index in groups.indices { addReplicas(of: index, situation) }
        var zoneSizes = hosts.map { _ in 0 }
        for host in holders { zoneSizes[hosts[host].zone] += 1 }
        let zones = zoneSizes.indices.filter { zoneSizes[$0] > 0 }
        let parts = Shares.parts(
            zoneSizes: zones.map { zoneSizes[$0] },
            replicas: situation.replicas,
            isPreferred: zones.map { hosts[$0].isPreferred }
        )
        let partOfZone = Dictionary(uniqueKeysWithValues: zip(zones, parts))
        for host in holders { hosts[host].share = totalWeight * (partOfZone[hosts[host].zone] ?? 0) }
    }

    // MARK: Questions

    func ids(_ indexes: [Int]) -> [NodeID] { indexes.map { hosts[$0].id } }

    /// Counts the voters that are in the same zone as the given host, excluding the voter on the `source` host.
    func crowd(at host: Int, among voters: [Int], without source: Int?) -> Int {
        voters.count { $0 != source && hosts[$0].zone == hosts[host].zone }
    }

    /// Positive if a move spreads the voters better over the zones, and negative if it spreads them worse.
    func zoneGain(_ voters: [Int], from source: Int, to target: Int) -> Int {
        crowd(at: source, among: voters, without: source) - crowd(at: target, among: voters, without: source)
    }

    /// Whether one of the voters, other than `source`, is in a preferred zone and can stay there.
    func hasPreferred(among voters: [Int], without source: Int? = nil) -> Bool {
        voters.contains { $0 != source && hosts[$0].isPreferred && hosts[$0].isHolder }
    }

    /// Whether a move takes a group's last voter out of the preferred zones.
    func leavesPreferredZones(_ voters: [Int], from source: Int, to target: Int) -> Bool {
        hosts[source].isPreferred && !hosts[target].isPreferred && !hasPreferred(among: voters, without: source)
    }

    /// The number of live hosts among which the leaders are spread.
    var leaderHostCount: Int {
        let preferred = holders.count { hosts[$0].isUp && hosts[$0].isPreferred }
        return preferred > 0 ? preferred : holders.count { hosts[$0].isUp }
    }

    /// The hosts that could get a replica of a group if they have room.
    func spareHosts(for group: Int) -> [Int] { holders.filter { hosts[$0].isUp && !groups[group].voters.contains($0) } }

    /// Picks a new host for a replica.
    ///
    /// It prefers hosts outside `avoided`, then a host that has the data already, and then the zone with the fewest of
    /// the group's voters. Next come a preferred zone if the group would otherwise have none, and the lowest load.
    func bestTarget(for group: Int, from source: Int?, upTo fill: Double, avoiding avoided: [NodeID] = []) -> Int? {
        let (voters, withData) = (groups[group].voters, groups[group].formerStandbys)
        let needsPreferred = !hasPreferred(among: voters, without: source)
        func rank(_ host: Int) -> (Int, Int, Int, Int, Double) {
            (
                avoided.contains(hosts[host].id) ? 1 : 0, withData.contains(host) ? 0 : 1,
                crowd(at: host, among: voters, without: source), needsPreferred && hosts[host].isPreferred ? 0 : 1,
                hosts[host].load
            )
        }
        let roomy = spareHosts(for: group).filter {
            hosts[$0].hasRoom(for: withData.contains($0) ? 0 : groups[group].bytes, upTo: fill)
        }
        return roomy.min { rank($0) < rank($1) }
    }

    /// The hosts that could get a standby replica of a group if they have room.
    func spareStandbyHosts(for group: Int) -> [Int] {
        standbyHolders.filter {
            hosts[$0].isUp && !groups[group].standbys.contains($0) && !groups[group].voters.contains($0)
        }
    }

    /// Picks a host for a standby replica: one of `favored` if possible, and otherwise the one with the lowest load.
    func bestStandbyTarget(for group: Int, upTo fill: Double, favoring favored: [Int] = []) -> Int? {
        func rank(_ host: Int) -> (Int, Double) { (favored.contains(host) ? 0 : 1, hosts[host].standbyLoad) }
        let roomy = spareStandbyHosts(for: group).filter { hosts[$0].hasRoom(for: groups[group].bytes, upTo: fill) }
        return roomy.min { rank($0) < rank($1) }
    }

    /// Why `bestStandbyTarget` found no host.
    func lackOfStandbyTarget(for group: Int, upTo fill: Double) -> String {
        let spare = spareStandbyHosts(for: group)
        return spare.isEmpty
            ? "no other node of the standby is available. Start or add one" : lackOfRoom(on: spare, for: group, fill)
    }

    /// Why `bestTarget` found no host.
    func lackOfTarget(for group: Int, upTo fill: Double) -> String {
        let spare = spareHosts(for: group)
        guard !spare.isEmpty else {
            return "every other node has the group already, is unreachable or is being drained. Start or add a node"
        }
        return lackOfRoom(on: spare, for: group, fill)
    }

    private func lackOfRoom(on spare: [Int], for group: Int, _ fill: Double) -> String {
        let fills = spare.prefix(4).map { hosts[$0].fillText }
        return "no node can take \(Words.size(groups[group].bytes)) more and stay below \(Words.percent(fill))"
            + " of its capacity (with the planned moves, \(fills.joined(separator: ", "))). Add a node or free up space"
    }

    // MARK: Changes

    /// Updates the layout as if a replica had moved from one host to another.
    ///
    /// Pass nil as the source to add a replica, or as the target to drop a replica.
    mutating func shift(_ index: Int, from source: Int?, to target: Int?) {
        let (weight, bytes) = (groups[index].weight, groups[index].bytes)
        if let source {
            groups[index].voters.removeAll { $0 == source }
            groups[index].fit.removeAll { $0 == source }
            hosts[source].groups.removeAll { $0 == index }
            hosts[source].load -= weight
            hosts[source].bytes -= bytes
            hosts[source].leavingBytes += bytes
        }
        if let target {
            groups[index].voters.append(target)
            hosts[target].groups.append(index)
            hosts[target].load += weight
            if !groups[index].formerStandbys.contains(target) { hosts[target].bytes += bytes }
            groups[index].formerStandbys.removeAll { $0 == target }
        }
    }

    /// Updates the layout as if a group had a new standby replica, which takes the place of its earlier ones.
    mutating func shiftStandby(_ index: Int, to target: Int) {
        let (weight, bytes) = (groups[index].weight, groups[index].bytes)
        if let source = groups[index].standbys.last {
            hosts[source].standbyLoad -= weight
            hosts[source].bytes -= bytes
            hosts[source].leavingBytes += bytes
        }
        groups[index].standbys.append(target)
        hosts[target].standbyLoad += weight
        hosts[target].bytes += bytes
    }

    /// Adds a transfer's cost to the receiver, and to the group's leader as the sender.
    mutating func countTransfer(of group: Int, to target: Int) {
        hosts[target].incoming += groups[group].transferCost
        if let leader = groups[group].leader { hosts[leader].outgoing += groups[group].transferCost }
    }

    // MARK: Building

    private mutating func addHosts(_ situation: Situation) {
        var zones: [String: Int] = [:]
        for (id, node) in situation.state.nodes.ordered(by: { $0.key < $1.key }) {
            let report = situation.observations.nodes[id]
            let name = situation.zone(of: id)
            if name.isEmpty || zones[name] == nil { zones[name] = hosts.count }
            // If a node's replica of group 0 has stopped, for example after losing its log, the node cannot open new
            // replicas.
            let hasStopped = report?.stoppedGroups.contains(.controller) == true
            let failedAt = report == nil || hasStopped ? situation.observations.failingSince(.controller, on: id) : nil
            let silence = failedAt.map { situation.now - $0 }
            let isLost = silence.map { $0 >= situation.settings.repairAfterNanoseconds } ?? false
            let isEmptying = node.isDraining || node.isLeaving
            // A founding node has replicas even before group 0 knows its incarnation.
            let hasJoined = node.incarnation != nil || situation.state.replica(of: .controller, on: id) != nil
            let (mayHold, isStandby) = (node.isVoter && hasJoined && !isEmptying, situation.state.isStandby(id))
            hostIndexes[id] = hosts.count
            hosts.append(
                Host(
                    id: id,
                    zoneName: name,
                    zone: zones[name] ?? hosts.count,
                    isUp: report?.isStopping == false && !hasStopped,
                    isLost: isLost,
                    isEmptying: isEmptying,
                    isHolder: mayHold && !isLost && !isStandby,
                    isStandby: isStandby,
                    isStandbyHolder: mayHold && !isLost && isStandby,
                    isPreferred: situation.state.zoneRoles.preferred.contains(name),
                    isLogFull: report?.isLogFull ?? false,
                    capacityBytes: report?.capacityBytes ?? 0
                )
            )
        }
        holders = hosts.indices.filter { hosts[$0].isHolder }
        standbyHolders = hosts.indices.filter { hosts[$0].isStandbyHolder }
    }

    private mutating func addGroups(_ situation: Situation) {
        let (state, sizes) = (situation.state, situation.observations.sizes)
        for id in state.dataGroups {
            groupIndexes[id] = groups.count
            groups.append(Group(id: id, isPinned: state.pinnedGroups.contains(id)))
        }
        let planned = state.plannedSplit?.shard
        for (number, owner) in (state.shardMap?.owners ?? []).enumerated() {
            let shard = ShardID(UInt32(number))
            guard let index = groupIndexes[state.moves[shard]?.target ?? owner.group] else { continue }
            let weight = sizes.weight(of: shard)
            groups[index].shards.append(shard)
            groups[index].weight += weight
            groups[index].bytes += sizes.bytes(of: shard)
            groups[index].width += sizes.width(of: shard)
            groups[index].foreignBytes += sizes.foreignBytes(of: shard)
            if shard == planned || groups[index].foreignBytes > 0 { groups[index].isSplitting = true }
            totalWeight += weight
        }
        for link in state.shardsInTransit {
            for index in [link.source, link.target].compactMap({ groupIndexes[$0] }) { groups[index].isBusy = true }
        }
    }

    private mutating func addReplicas(of index: Int, _ situation: Situation) {
        let id = groups[index].id
        let report = situation.observations.groups[id]
        groups[index].leader = report.flatMap { hostIndexes[$0.leader] }
        let isBlind = situation.plantedBugs.contains(.ignoresWhatIsUnderWay)
        for (replica, placement) in (situation.state.groups[id] ?? [:]).ordered(by: { $0.value.node < $1.value.node }) {
            guard let host = hostIndexes[placement.node] else { continue }
            if placement.mayVote, placement.isArriving || placement.isLeaving { groups[index].isBusy = true }
            if isBlind ? placement.isArriving : placement.isLeaving {
                hosts[host].leavingBytes += groups[index].bytes
            } else if placement.isVoter {
                shift(index, from: nil, to: host)
                if placement.isArriving { countTransfer(of: index, to: host) }
                if hosts[host].isUp, report?.isFit(replica) == true { groups[index].fit.append(host) }
            } else if !hosts[host].isStandby {
                hosts[host].bytes += groups[index].bytes
                if situation.state.nodes[placement.node]?.isVoter == true {
                    groups[index].formerStandbys.append(host)
                } else {
                    groups[index].learners.append(host)
                }
            }
        }
        for (_, placement) in situation.state.standbyReplicas(of: id) where !placement.isLeaving {
            guard let host = hostIndexes[placement.node] else { continue }
            shiftStandby(index, to: host)
            // The sender is not charged, so that the voters' transfers never wait for the standby.
            if placement.isArriving, !placement.isLosingVote { hosts[host].incoming += groups[index].transferCost }
        }
    }
}

extension ControllerState {
    /// The shard moves that are planned or not yet settled, in no order.
    var shardsInTransit: [ShardReassignment] {
        guard let shardMap else { return [] }
        return moves.map { ShardReassignment($0.key, from: shardMap.owner(of: $0.key).group, to: $0.value.target) }
            + unsettledShards.compactMap { shard in
                arrivals[shard].map { ShardReassignment(shard, from: $0.source, to: shardMap.owner(of: shard).group) }
            }
    }
}
