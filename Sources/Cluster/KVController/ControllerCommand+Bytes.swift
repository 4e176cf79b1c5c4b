package import KVBase

// Encodes and decodes the commands in the log of group 0. See docs/formats/controller.md.

extension ControllerCommand {
    /// The command's bytes: the payload of a group 0 entry.
    package var encoded: [UInt8] {
        var bytes: [UInt8] = []
        switch self {
        case .initialize(let plan):
            bytes.append(plan.placedReplicas == nil ? ControllerFormat.initialize : ControllerFormat.initializePlaced)
            bytes.append(plan.cluster)
            bytes.append(varint: UInt64(plan.featureLevel))
            bytes.append(varint: UInt64(plan.nodes.count))
            for (node, addresses) in plan.nodes.ordered(by: { $0.key < $1.key }) {
                bytes.append(varint: node.rawValue)
                bytes.append(addresses)
            }
            bytes.append(plan.groups)
            plan.shardMap.encode(into: &bytes)
            if let replicas = plan.placedReplicas { bytes.append(UInt8(clamping: replicas)) }
        case .nodeAnnounced(let node, let incarnation, let addresses):
            bytes.append(ControllerFormat.nodeAnnounced)
            bytes.append(varint: node.rawValue)
            bytes.append(littleEndian: incarnation.rawValue)
            bytes.append(addresses)
        case .nodeAdded(let node, let isVoter, let addresses):
            bytes.append(ControllerFormat.nodeAdded)
            bytes.append(varint: node.rawValue)
            bytes.append(isVoter ? 1 : 0)
            bytes.append(addresses)
        case .nodePromoted(let node):
            bytes.append(ControllerFormat.nodePromoted)
            bytes.append(varint: node.rawValue)
        case .nodeRemoved(let node):
            bytes.append(ControllerFormat.nodeRemoved)
            bytes.append(varint: node.rawValue)
        case .nodeReplaced(let old, let new, let addresses):
            bytes.append(ControllerFormat.nodeReplaced)
            bytes.append(varint: old.rawValue)
            bytes.append(varint: new.rawValue)
            bytes.append(addresses)
        case .replicasGone(let replicas):
            bytes.append(ControllerFormat.replicasGone)
            bytes.append(replicas)
        case .levelRaised(let level):
            bytes.append(ControllerFormat.levelRaised)
            bytes.append(varint: UInt64(level))
        case .groupAdded(let group):
            bytes.append(ControllerFormat.groupAdded)
            bytes.append(varint: UInt64(group.rawValue))
        case .movesPlanned(let moves):
            bytes.append(ControllerFormat.movesPlanned)
            bytes.append(varint: UInt64(moves.count))
            for move in moves.ordered(by: { $0.shard < $1.shard }) {
                bytes.append(varint: UInt64(move.shard.rawValue))
                bytes.append(varint: UInt64(move.target.rawValue))
            }
        case .shardMoved(let shard, let epoch, let revision, let chainedHash):
            bytes.append(ControllerFormat.shardMoved)
            bytes.append(varint: UInt64(shard.rawValue))
            bytes.append(varint: epoch.rawValue)
            bytes.append(varint: revision)
            bytes.append(littleEndian: chainedHash)
        case .moveGivenUp(let shard, let epoch):
            bytes.append(ControllerFormat.moveGivenUp)
            bytes.append(varint: UInt64(shard.rawValue))
            bytes.append(varint: epoch.rawValue)
        case .splitPlanned(let shard, let cut):
            bytes.append(ControllerFormat.splitPlanned)
            bytes.append(varint: UInt64(shard.rawValue))
            bytes.append(varint: UInt64(cut))
        case .shardSplit(let cut):
            bytes.append(ControllerFormat.shardSplit)
            bytes.append(varint: UInt64(cut))
        case .placementOn(let replicas):
            bytes.append(ControllerFormat.placementOn)
            bytes.append(UInt8(clamping: replicas))
        case .placementPaused(let isPaused):
            bytes.append(ControllerFormat.placementPaused)
            bytes.append(isPaused ? 1 : 0)
        case .divideAgreed(let mayDivide):
            bytes.append(ControllerFormat.divideAgreed)
            bytes.append(mayDivide ? 1 : 0)
        case .zoneSet(let node, let zone):
            bytes.append(ControllerFormat.zoneSet)
            bytes.append(varint: node.rawValue)
            bytes.append(lengthPrefixed: Array(zone.utf8))
        case .drainSet(let node, let isDraining):
            bytes.append(ControllerFormat.drainSet)
            bytes.append(varint: node.rawValue)
            bytes.append(isDraining ? 1 : 0)
        case .replicaMoved(let group, let source, let target):
            bytes.append(ControllerFormat.replicaMoved)
            bytes.append(varint: UInt64(group.rawValue))
            bytes.append(varint: source.rawValue)
            bytes.append(varint: target.rawValue)
        case .replicaAdded(let group, let node):
            bytes.append(ControllerFormat.replicaAdded)
            bytes.append(varint: UInt64(group.rawValue))
            bytes.append(varint: node.rawValue)
        case .replicaDropped(let group, let node):
            bytes.append(ControllerFormat.replicaDropped)
            bytes.append(varint: UInt64(group.rawValue))
            bytes.append(varint: node.rawValue)
        case .replicaMoveCancelled(let group, let node):
            bytes.append(ControllerFormat.replicaMoveCancelled)
            bytes.append(varint: UInt64(group.rawValue))
            bytes.append(varint: node.rawValue)
        case .voteChanged(let node, let isVoter):
            bytes.append(ControllerFormat.voteChanged)
            bytes.append(varint: node.rawValue)
            bytes.append(isVoter ? 1 : 0)
        case .replicasConfirmed(let ready, let gone, let reversals):
            bytes.append(ControllerFormat.replicasConfirmed)
            bytes.append(ready)
            bytes.append(gone)
            bytes.append(varint: reversals)
        case .colocatedGroupAdded(let group, let model, let isManual):
            bytes.append(ControllerFormat.colocatedGroupAdded)
            bytes.append(varint: UInt64(group.rawValue))
            bytes.append(varint: UInt64(model.rawValue))
            bytes.append(isManual ? 1 : 0)
        case .groupRemoved(let group):
            bytes.append(ControllerFormat.groupRemoved)
            bytes.append(varint: UInt64(group.rawValue))
        case .groupPinned(let group, let isPinned):
            bytes.append(ControllerFormat.groupPinned)
            bytes.append(varint: UInt64(group.rawValue))
            bytes.append(isPinned ? 1 : 0)
        case .shardSettled(let shard, let epoch):
            bytes.append(ControllerFormat.shardSettled)
            bytes.append(varint: UInt64(shard.rawValue))
            bytes.append(varint: epoch.rawValue)
        case .multiSlotUsed(let group, let milliseconds):
            bytes.append(ControllerFormat.multiSlotUsed)
            bytes.append(varint: UInt64(group.rawValue))
            bytes.append(varint: milliseconds)
        case .groupRecovered(let group, let survivor):
            bytes.append(ControllerFormat.groupRecovered)
            bytes.append(varint: UInt64(group.rawValue))
            bytes.append(varint: survivor.rawValue)
        case .retentionSet(let milliseconds, let byteCount, let time):
            bytes.append(ControllerFormat.retentionSet)
            for number in [milliseconds, byteCount, time] { bytes.append(varint: number) }
        case .evictionSet(let rules, let generation):
            bytes.append(ControllerFormat.evictionSet)
            rules.encode(into: &bytes)
            bytes.append(varint: generation)
        case .recordSet(let name, let value, let base):
            bytes.append(ControllerFormat.recordSet)
            bytes.append(record: name, base, value)
        }
        return bytes
    }

    /// Decodes all of `bytes`.
    ///
    /// - Throws: `truncated`, `badVarint` or `invalid`.
    package init(_ bytes: UnsafeRawBufferPointer) throws(DecodingError) {
        var reader = ByteReader(bytes)
        let number = try reader.readByte()
        switch number {
        case ControllerFormat.initialize, ControllerFormat.initializePlaced:
            let cluster = try reader.readCluster()
            let featureLevel = try reader.readFeatureLevel()
            var nodes: [NodeID: [String: String]] = [:]
            var last: UInt64?
            for _ in 0..<(try reader.readCount(atMost: ControllerFormat.nodesMax, "nodes")) {
                let node = NodeID(try reader.readAscending(&last, "node"))
                nodes[node] = try reader.readAddresses()
            }
            let groups = try reader.readGroups()
            let map = try ShardMap(&reader)
            var plan = Plan(cluster: cluster, featureLevel: featureLevel, nodes: nodes, groups: groups, shardMap: map)
            if number == ControllerFormat.initializePlaced { plan.placedReplicas = Int(try reader.readByte()) }
            self = .initialize(plan)
        case ControllerFormat.nodeAnnounced:
            let node = NodeID(try reader.readVarint())
            let incarnation = Incarnation(try reader.readLittleEndian())
            self = .nodeAnnounced(node, incarnation, addresses: try reader.readAddresses())
        case ControllerFormat.nodeAdded:
            let node = NodeID(try reader.readVarint())
            let isVoter = try reader.readFlag()
            self = .nodeAdded(node, isVoter: isVoter, addresses: try reader.readAddresses())
        case ControllerFormat.nodePromoted: self = .nodePromoted(NodeID(try reader.readVarint()))
        case ControllerFormat.nodeRemoved: self = .nodeRemoved(NodeID(try reader.readVarint()))
        case ControllerFormat.nodeReplaced:
            let old = NodeID(try reader.readVarint())
            let new = NodeID(try reader.readVarint())
            self = .nodeReplaced(old, by: new, addresses: try reader.readAddresses())
        case ControllerFormat.replicasGone: self = .replicasGone(try reader.readReplicas())
        case ControllerFormat.levelRaised: self = .levelRaised(try reader.readFeatureLevel())
        case ControllerFormat.groupAdded: self = .groupAdded(try reader.readGroup())
        case ControllerFormat.movesPlanned:
            var moves: [Self.PlannedMove] = []
            var last: ShardID?
            for _ in 0..<(try reader.readCount(atMost: ShardMapFormat.shardsMax, "moves")) {
                moves.append(PlannedMove(try reader.readShard(after: &last), to: try reader.readGroup()))
            }
            self = .movesPlanned(moves)
        case ControllerFormat.shardMoved:
            self = .shardMoved(
                try reader.readShard(),
                Epoch(try reader.readVarint()),
                revision: try reader.readVarint(),
                chainedHash: try reader.readLittleEndian()
            )
        case ControllerFormat.moveGivenUp:
            self = .moveGivenUp(try reader.readShard(), Epoch(try reader.readVarint()))
        case ControllerFormat.splitPlanned: self = .splitPlanned(try reader.readShard(), cut: try reader.readCut())
        case ControllerFormat.shardSplit: self = .shardSplit(cut: try reader.readCut())
        case ControllerFormat.placementOn: self = .placementOn(replicas: Int(try reader.readByte()))
        case ControllerFormat.placementPaused: self = .placementPaused(try reader.readFlag())
        case ControllerFormat.divideAgreed: self = .divideAgreed(try reader.readFlag())
        case ControllerFormat.zoneSet:
            self = .zoneSet(NodeID(try reader.readVarint()), try reader.readText(atMost: ControllerFormat.textBytesMax))
        case ControllerFormat.drainSet: self = .drainSet(NodeID(try reader.readVarint()), try reader.readFlag())
        case ControllerFormat.replicaMoved:
            self = .replicaMoved(
                try reader.readGroup(),
                from: NodeID(try reader.readVarint()),
                to: NodeID(try reader.readVarint())
            )
        case ControllerFormat.replicaAdded:
            self = .replicaAdded(try reader.readGroup(), on: NodeID(try reader.readVarint()))
        case ControllerFormat.replicaDropped:
            self = .replicaDropped(try reader.readGroup(), from: NodeID(try reader.readVarint()))
        case ControllerFormat.replicaMoveCancelled:
            self = .replicaMoveCancelled(try reader.readGroup(), to: NodeID(try reader.readVarint()))
        case ControllerFormat.voteChanged:
            self = .voteChanged(NodeID(try reader.readVarint()), isVoter: try reader.readFlag())
        case ControllerFormat.replicasConfirmed:
            let (ready, gone) = (try reader.readReplicas(), try reader.readReplicas())
            self = .replicasConfirmed(ready: ready, gone: gone, reversals: try reader.readVarint())
        case ControllerFormat.colocatedGroupAdded:
            self = .colocatedGroupAdded(
                try reader.readGroup(),
                like: try reader.readGroup(),
                isManual: try reader.readFlag()
            )
        case ControllerFormat.groupRemoved: self = .groupRemoved(try reader.readGroup())
        case ControllerFormat.groupPinned: self = .groupPinned(try reader.readGroup(), try reader.readFlag())
        case ControllerFormat.shardSettled: self = .shardSettled(try reader.readShard(), Epoch(try reader.readVarint()))
        case ControllerFormat.multiSlotUsed:
            self = .multiSlotUsed(try reader.readGroup(), atMilliseconds: try reader.readVarint())
        case ControllerFormat.groupRecovered:
            self = .groupRecovered(try reader.readGroup(), survivor: ReplicaID(try reader.readVarint()))
        case ControllerFormat.retentionSet:
            let (milliseconds, byteCount) = (try reader.readVarint(), try reader.readVarint())
            self = .retentionSet(milliseconds: milliseconds, bytes: byteCount, atMilliseconds: try reader.readVarint())
        case ControllerFormat.evictionSet:
            self = .evictionSet(try EvictionRules(&reader), generation: try reader.readVarint())
        case ControllerFormat.recordSet:
            let (name, base, value) = try reader.readRecord()
            self = .recordSet(name, value, base: base)
        default: throw .invalid(offset: 0, what: "controller command \(number)")
        }
        try reader.expectEnd()
    }
}
