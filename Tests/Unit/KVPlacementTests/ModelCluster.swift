import KVAdminModel
import KVBase
import KVController
import KVPlacement
import KVRequests
import KVService
import Testing

let second: UInt64 = 1_000_000_000
let gibibyte: UInt64 = 1 << 30

/// A seeded random number generator (SplitMix64).
struct Dice: RandomNumberGenerator {
    var seed: UInt64

    mutating func next() -> UInt64 {
        seed &+= 0x9e37_79b9_7f4a_7c15
        let first = (seed ^ (seed >> 30)) &* 0xbf58_476d_1ce4_e5b9
        let second = (first ^ (first >> 27)) &* 0x94d0_49bb_1331_11eb
        return second ^ (second >> 31)
    }
}

/// Runs the real placement driver and group 0 state against simulated data groups.
///
/// A change finishes after a random number of cycles, if its group has a majority and its target is up. Group 0 must
/// accept every command from the driver.
struct ModelCluster {
    var state = ControllerState()
    var driver = PlacementDriver()
    var settings = PlacementSettings()
    var plantedBugs: PlantedBugs = []
    /// Each node's report, without the data on the groups that it leads.
    var hosts: [NodeID: NodeReport] = [:]
    var down: Set<NodeID> = []
    var shardBytes: [UInt64]
    /// The sizes of large slots, which are included in `shardBytes` and which no split can divide.
    var largeSlots: [Int: UInt64] = [:]
    /// Whether the bytes of slot 0 in `largeSlots` are an etcd keyspace.
    var hasKeyspace = false
    /// The cost per second of each shard's requests.
    var shardLoads: [ShardID: Double] = [:]
    /// How many cycles the replicas take to clean after a split.
    var cleaningCycles = 2
    /// The cycles left for each shard that is being cleaned.
    var cleaning: [ShardID: Int] = [:]
    var leaders: [GroupID: NodeID] = [:]
    var followsHandovers = true
    /// In each cycle, a pending change finishes with a probability of 1 in `slowness`.
    var slowness: UInt64 = 2
    var dice: Dice
    /// The steps since the last call of `settle`.
    var steps: [PlacementStep] = []
    private(set) var last = PlacementDriver.Decision()
    private var observations = Observations()
    private var servedCosts: [GroupID: UInt64] = [:]
    private var now: UInt64 = 0
    /// The replicas that have been voters of their group.
    private var seated: [GroupID: Set<ReplicaID>] = [:]
    /// The replicas that have received their group's data, including those that are gone.
    private(set) var filledReplicas: [GroupID: Set<ReplicaID>] = [:]

    /// Creates a cluster with one node per character of `zones`.
    ///
    /// The character is the node's zone, and "-" means no zone. A cluster of one or two shards does not split, so
    /// that a test can follow its groups.
    init(_ zones: String, shards: Int = 48, perGroup: Int = 0, replicas: Int? = 3, seed: UInt64 = 1) throws {
        shardBytes = Array(repeating: gibibyte, count: shards)
        settings.shardsPerGroup = perGroup
        if shards <= 2 { settings.splitBytes = 0 }
        dice = Dice(seed: seed)
        let ids = (1...UInt64(zones.count)).map { NodeID($0) }
        let founders = Dictionary(uniqueKeysWithValues: ids.map { (ReplicaID($0.rawValue), $0) })
        var plan = ControllerCommand.Plan(
            cluster: ClusterID(high: 1, low: 1),
            featureLevel: FeatureLevel.floor,
            nodes: Dictionary(uniqueKeysWithValues: ids.map { ($0, [:]) }),
            groups: [.controller: founders, GroupID(1): founders],
            shardMap: try ShardMap(shardCount: shards, group: GroupID(1))
        )
        plan.placedReplicas = replicas
        apply(.initialize(plan))
        for (id, zone) in zip(ids, zones) { start(id, in: zone) }
        observe()
    }

    /// A balanced cluster with 48 shards in 24 groups.
    static func settled(_ zones: String, seed: UInt64 = 1) throws -> ModelCluster {
        var cluster = try ModelCluster(zones, perGroup: 2, seed: seed)
        cluster.settle()
        cluster.steps = []
        return cluster
    }

    var status: ClusterPlacement { last.status }
    var replicaCounts: [Int] { status.nodes.map(\.replicas) }
    var leaderCounts: [Int] { status.nodes.map(\.leaders) }
    var splitCount: Int { steps.count { $0.kind == .split } }
    var sentBytes: UInt64 { steps.reduce(0) { $0 + $1.bytes } }
    var explanations: String { (status.goals.map(\.text) + status.waiting.map(\.text)).joined(separator: "\n") }

    var situation: Situation {
        var situation = Situation(state: state, observations: observations, settings: settings)
        situation.now = now
        situation.wallMilliseconds = 1_700_000_000_000 + now / 1_000_000
        situation.plantedBugs = plantedBugs
        return situation
    }

    subscript(node: UInt64) -> NodeReport {
        get { hosts[NodeID(node)] ?? NodeReport() }
        set { hosts[NodeID(node)] = newValue }
    }

    /// The zones of some nodes as sorted letters.
    func zones(of nodes: [String]) -> String {
        nodes.compactMap { hosts[NodeID(reported: $0)]?.zone }.sorted().joined()
    }

    func group(of shard: ShardID) -> GroupID { state.shardMap?.owner(of: shard).group ?? .controller }

    // MARK: Events

    mutating func apply(_ command: ControllerCommand) {
        if case .refused(let reason) = state.apply(command) { Issue.record("\(command) was refused: \(reason)") }
    }

    mutating func order(_ change: ParsedPlacementChange) throws(ServiceError) {
        observe()
        for command in try situation.commands(for: change) { apply(command) }
        driver.endRests()
    }

    mutating func add(_ zones: String, isVoter: Bool = true) {
        for zone in zones {
            let id = NodeID(UInt64(hosts.count + 1))
            apply(.nodeAdded(id, isVoter: isVoter, addresses: [:]))
            start(id, in: zone)
        }
    }

    /// Resets the driver's in-memory state, as a change of group 0's leader would.
    mutating func restartDriver() { (driver, observations) = (PlacementDriver(), Observations()) }

    private mutating func start(_ id: NodeID, in zone: Character) {
        self[id.rawValue].zone = zone == "-" ? "" : String(zone)
        if !state.zoneRoles.standby.isEmpty { apply(.zoneSet(id, self[id.rawValue].zone)) }
        apply(.nodeAnnounced(id, Incarnation(id.rawValue), addresses: [:]))
    }

    // MARK: Time

    /// Runs cycles until the driver has nothing left to do.
    mutating func settle(
        every interval: UInt64 = second,
        cycles: Int = 500,
        sourceLocation: SourceLocation = #_sourceLocation
    ) {
        steps = []
        for _ in 0..<cycles {
            cycle(after: interval)
            if status.isAtRest { return }
        }
        Issue.record("no rest: \(status.steps.map(\.text)) \(explanations)", sourceLocation: sourceLocation)
    }

    mutating func cycle(after interval: UInt64 = second) {
        now += interval
        for (shard, load) in shardLoads {
            servedCosts[group(of: shard), default: 0] += UInt64(load * Double(interval / second))
        }
        if state.placement != nil { finishChanges() }
        observe()
        last = driver.decide(situation)
        steps += last.steps
        for command in last.commands { apply(command) }
        for step in last.steps where step.kind == .lead && followsHandovers { leaders[step.group] = step.target }
    }

    private mutating func finishSplit() {
        cleaning = cleaning.mapValues { $0 - 1 }.filter { $0.value > 0 }
        guard let split = state.plannedSplit, leaders[group(of: split.shard)] != nil else { return }
        #expect(cleaning[split.shard] == nil)
        func large(in slots: Range<Int>) -> UInt64 { largeSlots.filter { slots.contains($0.key) }.values.reduce(0, +) }
        let lower = Int(split.shard.rawValue)
        let upperBytes = (shardBytes[lower] - large(in: split.slots)) / 2 + large(in: split.upperSlots)
        shardBytes[lower] -= upperBytes
        shardBytes.append(upperBytes)
        for half in [split.shard, split.upper] where cleaningCycles > 0 { cleaning[half] = cleaningCycles }
        apply(.shardSplit(cut: split.cut))
    }

    private mutating func finishChanges() {
        finishSplit()
        for (shard, move) in state.moves.sorted(by: { $0.key < $1.key }) {
            apply(.shardMoved(shard, move.epoch, revision: 0, chainedHash: 0))
            apply(.shardSettled(shard, move.epoch))
        }
        var (ready, gone) = ([ControllerCommand.Replica](), [ControllerCommand.Replica]())
        for group in state.groups.keys.filter(state.isChanging).sorted() where leaders[group] != nil {
            guard dice.next() % slowness == 0, let replicas = state.groups[group] else { continue }
            let stuck = replicas.filter {
                let needsData = $1.isVoter || (group != .controller && state.isStandbyPlacement($1) && !$1.isLosingVote)
                return $1.isArriving && needsData && down.contains($1.node) && seated[group]?.contains($0) != true
            }
            for (id, replica) in replicas where stuck[id] == nil {
                if replica.isArriving { ready.append(.init(group, id)) }
                if replica.isLeaving, !stuck.values.contains(where: { $0.replaces == id }) {
                    gone.append(.init(group, id))
                }
            }
        }
        apply(.replicasConfirmed(ready: ready, gone: gone, reversals: state.reversals))
    }

    mutating func observe() {
        var reports = hosts.filter { !down.contains($0.key) && state.nodes[$0.key] != nil }
        var sizes: [GroupID: [ShardID: UInt64]] = [:]
        for (shard, owner) in (state.shardMap?.owners ?? []).enumerated() {
            sizes[owner.group, default: [:]][ShardID(UInt32(shard))] = shardBytes[shard]
        }
        for (group, placements) in state.groups {
            let voters = placements.filter {
                let isSeated = seated[group]?.contains($0) == true || state.recoveringReplica(of: group) == $0
                return $1.isVoter && (isSeated || !($1.isArriving || $1.isLeaving))
            }
            seated[group] = Set(voters.keys)
            filledReplicas[group, default: []].formUnion(placements.filter { !$1.isArriving && !$1.isLeaving }.keys)
            let live = voters.values.map(\.node).filter { !down.contains($0) }
            leaders[group] = live.count * 2 > voters.count ? live.first { $0 == leaders[group] } ?? live.min() : nil
            guard let leader = leaders[group] else { continue }
            var report = GroupReport(id: group, leader: leader, term: 1)
            report.servedCost = servedCosts[group] ?? 0
            report.shardBytes = sizes[group] ?? [:]
            if hasKeyspace, report.shardBytes[ShardID(0)] != nil { report.keyspaceBytes[ShardID(0)] = largeSlots[0] }
            report.replicas = placements.map { id, placement in
                var replica = GroupReport.Replica(
                    id: id,
                    node: placement.node,
                    role: voters[id] == nil ? .learner : .voter
                )
                replica.isSilent = down.contains(placement.node)
                replica.isCaughtUp = !replica.isSilent && !placement.isArriving
                return replica
            }
            reports[leader]?.groups.append(report)
        }
        for shard in cleaning.keys {
            for node in state.nodes(of: group(of: shard)) {
                reports[node]?.foreignBytes[shard] = max(1, shardBytes[Int(shard.rawValue)])
            }
        }
        observations.note(
            reports,
            members: state.nodes.keys.sorted(),
            standby: state.standbyNodes,
            ranges: state.shardMap?.ranges,
            now: now
        )
    }
}
