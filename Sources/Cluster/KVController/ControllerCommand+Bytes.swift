package import KVBase

// Encodes and decodes the commands in the log of group 0. See docs/formats/controller.md.

extension ControllerCommand {
    /// The command's bytes: the payload of a group 0 entry.
    package var encoded: [UInt8] {
        var bytes: [UInt8] = []
        switch self {
        case .initialize(let plan):
            bytes.append(plan.placedReplicas == nil ? ControllerFormat.initialize : ControllerFormat.initializePlaced)
            bytes.append(fields: plan.cluster, plan.featureLevel)
            bytes.append(table: plan.nodes) { $0.append($1) }
            bytes.append(fields: plan.groups)
            plan.shardMap.encode(into: &bytes)
            if let replicas = plan.placedReplicas { bytes.append(UInt8(clamping: replicas)) }
        case .nodeAnnounced(let node, let incarnation, let addresses):
            bytes.append(fields: ControllerFormat.nodeAnnounced, node, incarnation)
            bytes.append(addresses)
        case .nodeAdded(let node, let isVoter, let addresses):
            bytes.append(fields: ControllerFormat.nodeAdded, node, isVoter)
            bytes.append(addresses)
        case .nodePromoted(let node): bytes.append(fields: ControllerFormat.nodePromoted, node)
        case .nodeRemoved(let node): bytes.append(fields: ControllerFormat.nodeRemoved, node)
        case .nodeReplaced(let old, let new, let addresses):
            bytes.append(fields: ControllerFormat.nodeReplaced, old, new)
            bytes.append(addresses)
        case .replicasGone(let replicas): bytes.append(fields: ControllerFormat.replicasGone, replicas)
        case .levelRaised(let level): bytes.append(fields: ControllerFormat.levelRaised, level)
        case .groupAdded(let group): bytes.append(fields: ControllerFormat.groupAdded, group)
        case .movesPlanned(let moves):
            bytes.append(ControllerFormat.movesPlanned)
            bytes.append(list: moves.ordered { $0.shard < $1.shard }) { $0.append(fields: $1.shard, $1.target) }
        case .shardMoved(let shard, let epoch, let revision, let chainedHash):
            bytes.append(fields: ControllerFormat.shardMoved, shard, epoch, revision)
            bytes.append(littleEndian: chainedHash)
        case .moveGivenUp(let shard, let epoch): bytes.append(fields: ControllerFormat.moveGivenUp, shard, epoch)
        case .splitPlanned(let shard, let cut): bytes.append(fields: ControllerFormat.splitPlanned, shard, cut)
        case .shardSplit(let cut): bytes.append(fields: ControllerFormat.shardSplit, cut)
        case .placementOn(let replicas): bytes.append(fields: ControllerFormat.placementOn, UInt8(clamping: replicas))
        case .placementPaused(let isPaused): bytes.append(fields: ControllerFormat.placementPaused, isPaused)
        case .divideAgreed(let mayDivide): bytes.append(fields: ControllerFormat.divideAgreed, mayDivide)
        case .zoneSet(let node, let zone): bytes.append(fields: ControllerFormat.zoneSet, node, zone)
        case .zoneRolesSet(let roles, let acceptsFewer):
            bytes.append(fields: ControllerFormat.zoneRolesSet, roles, acceptsFewer)
        case .standbyAdded(let group, let node): bytes.append(fields: ControllerFormat.standbyAdded, group, node)
        case .standbyDropped(let group, let node): bytes.append(fields: ControllerFormat.standbyDropped, group, node)
        case .replicaVoteChanged(let group, let node, let isVoter):
            bytes.append(fields: ControllerFormat.replicaVoteChanged, group, node, isVoter)
        case .drainSet(let node, let isDraining): bytes.append(fields: ControllerFormat.drainSet, node, isDraining)
        case .replicaMoved(let group, let source, let target):
            bytes.append(fields: ControllerFormat.replicaMoved, group, source, target)
        case .replicaAdded(let group, let node): bytes.append(fields: ControllerFormat.replicaAdded, group, node)
        case .replicaDropped(let group, let node): bytes.append(fields: ControllerFormat.replicaDropped, group, node)
        case .replicaMoveCancelled(let group, let node):
            bytes.append(fields: ControllerFormat.replicaMoveCancelled, group, node)
        case .voteChanged(let node, let isVoter): bytes.append(fields: ControllerFormat.voteChanged, node, isVoter)
        case .replicasConfirmed(let ready, let gone, let reversals):
            bytes.append(fields: ControllerFormat.replicasConfirmed, ready, gone, reversals)
        case .colocatedGroupAdded(let group, let model, let isManual):
            bytes.append(fields: ControllerFormat.colocatedGroupAdded, group, model, isManual)
        case .groupRemoved(let group): bytes.append(fields: ControllerFormat.groupRemoved, group)
        case .groupPinned(let group, let isPinned): bytes.append(fields: ControllerFormat.groupPinned, group, isPinned)
        case .shardSettled(let shard, let epoch): bytes.append(fields: ControllerFormat.shardSettled, shard, epoch)
        case .multiSlotUsed(let group, let milliseconds):
            bytes.append(fields: ControllerFormat.multiSlotUsed, group, milliseconds)
        case .groupRecovered(let group, let survivor):
            bytes.append(fields: ControllerFormat.groupRecovered, group, survivor)
        case .retentionSet(let milliseconds, let byteCount, let time):
            bytes.append(fields: ControllerFormat.retentionSet, milliseconds, byteCount, time)
        case .evictionSet(let rules, let generation):
            bytes.append(ControllerFormat.evictionSet)
            rules.encode(into: &bytes)
            bytes.append(varint: generation)
        case .recordSet(let name, let value, let base):
            bytes.append(fields: ControllerFormat.recordSet, name, base, value)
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
            let nodes = try reader.readNodes { reader throws(DecodingError) in try reader.readAddresses() }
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
            let targets = try reader.readShards("moves") { reader throws(DecodingError) in try reader.readGroup() }
            self = .movesPlanned(targets.ordered { $0.key < $1.key }.map { PlannedMove($0.key, to: $0.value) })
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
        case ControllerFormat.zoneRolesSet:
            self = .zoneRolesSet(try reader.readZoneRoles(), acceptsFewerReplicas: try reader.readFlag())
        case ControllerFormat.standbyAdded:
            self = .standbyAdded(try reader.readGroup(), on: NodeID(try reader.readVarint()))
        case ControllerFormat.standbyDropped:
            self = .standbyDropped(try reader.readGroup(), from: NodeID(try reader.readVarint()))
        case ControllerFormat.replicaVoteChanged:
            let (group, node) = (try reader.readGroup(), NodeID(try reader.readVarint()))
            self = .replicaVoteChanged(group, on: node, isVoter: try reader.readFlag())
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
