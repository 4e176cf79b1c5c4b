package import KVBase

// Encodes and decodes the state's `controller` and `shards` rows. See docs/formats/controller.md.

extension ControllerState {
    /// The canonical encoding of the state, excluding `encodedShards` and `encodedPlacement`.
    package var encoded: [UInt8] {
        var bytes = [ControllerFormat.stateVersion]
        guard let cluster, let shardMap else { return bytes + [0] }
        bytes.append(1)
        bytes.append(cluster)
        bytes.append(varint: UInt64(featureLevel))
        bytes.append(varint: UInt64(nodes.count))
        for (id, node) in nodes.ordered(by: { $0.key < $1.key }) {
            bytes.append(varint: id.rawValue)
            var flags = node.isVoter ? ControllerFormat.Flag.isVoter : 0
            if node.isLeaving { flags |= ControllerFormat.Flag.isLeaving }
            bytes.append(flags, node.incarnation, node.replaces?.rawValue)
            bytes.append(node.addresses)
        }
        bytes.append(varint: UInt64(groups.count))
        for (group, replicas) in groups.ordered(by: { $0.key < $1.key }) {
            bytes.append(varint: UInt64(group.rawValue))
            bytes.append(varint: UInt64(replicas.count))
            for (replica, placement) in replicas.ordered(by: { $0.key < $1.key }) {
                bytes.append(varint: replica.rawValue)
                bytes.append(varint: placement.node.rawValue)
                let flags = placement.isLeaving ? ControllerFormat.Flag.isLeaving : 0
                bytes.append(flags, placement.incarnation, placement.replaces?.rawValue)
            }
        }
        bytes.append(varint: nextReplica)
        bytes.append(varint: UInt64(removed.count))
        for (id, lives) in removed.ordered(by: { $0.key < $1.key }) {
            bytes.append(varint: id.rawValue)
            bytes.append(varint: UInt64(lives.count))
            for life in lives { bytes.append(littleEndian: life.rawValue) }
        }
        shardMap.encode(into: &bytes)
        return bytes
    }

    /// The `shards` row, which encodes added groups and shard moves; nil if no group was added and placement is off.
    package var encodedShards: [UInt8]? {
        guard !founders.isEmpty || placement != nil else { return nil }
        var bytes = [ControllerFormat.shardsVersion]
        bytes.append(founders)
        bytes.append(varint: UInt64(moves.count))
        for (shard, move) in moves.ordered(by: { $0.key < $1.key }) {
            bytes.append(varint: UInt64(shard.rawValue))
            bytes.append(varint: UInt64(move.target.rawValue))
            bytes.append(varint: move.epoch.rawValue)
        }
        bytes.append(varint: UInt64(arrivals.count))
        for (shard, arrival) in arrivals.ordered(by: { $0.key < $1.key }) {
            bytes.append(varint: UInt64(shard.rawValue))
            bytes.append(varint: UInt64(arrival.source.rawValue))
            bytes.append(varint: arrival.epoch.rawValue)
            bytes.append(varint: arrival.revision)
            bytes.append(littleEndian: arrival.chainedHash)
        }
        return bytes
    }

    /// Decodes all of `bytes`.
    ///
    /// - Throws: `truncated`, `badVarint` or `invalid`.
    package init(_ bytes: UnsafeRawBufferPointer) throws(DecodingError) {
        var reader = ByteReader(bytes)
        let version = try reader.readByte()
        guard (ControllerFormat.stateVersionMin...ControllerFormat.stateVersion).contains(version) else {
            throw .invalid(offset: 0, what: "state version \(version)")
        }
        guard try reader.readFlag() else {
            try reader.expectEnd()
            self.init()
            return
        }
        let cluster = try reader.readCluster()
        let featureLevel = try reader.readFeatureLevel()
        var nodes: [NodeID: Node] = [:]
        var last: UInt64?
        for _ in 0..<(try reader.readCount(atMost: ControllerFormat.nodesMax, "nodes")) {
            let id = NodeID(try reader.readAscending(&last, "node"))
            var (flags, incarnation, replaces) = try reader.readFlags()
            if version == 1 { flags = ControllerFormat.Flag.isVoter }
            var node = Node(incarnation: incarnation, addresses: try reader.readAddresses())
            node.isVoter = flags & ControllerFormat.Flag.isVoter != 0
            node.isLeaving = flags & ControllerFormat.Flag.isLeaving != 0
            node.replaces = replaces.map { NodeID($0) }
            nodes[id] = node
        }
        let groups: [GroupID: [ReplicaID: Placement]]
        var nextReplica: UInt64
        var removed: [NodeID: [Incarnation]] = [:]
        if version == 1 {
            groups = try reader.readGroups().mapValues { $0.mapValues { Placement(node: $0) } }
            nextReplica = (groups.values.flatMap(\.keys).map(\.rawValue).max() ?? 0) + 1
        } else {
            groups = try reader.readPlacements()
            nextReplica = try reader.readVarint()
            guard nextReplica > 0, nextReplica < 1 << 62 else {
                throw .invalid(offset: reader.offset, what: "next replica \(nextReplica)")
            }
            removed = try reader.readRemoved()
        }
        let map = try ShardMap(&reader)
        try reader.expectEnd()
        self.init(
            cluster: cluster,
            nodes: nodes,
            groups: groups,
            nextReplica: nextReplica,
            removed: removed,
            shardMap: map,
            featureLevel: featureLevel
        )
    }

    /// Decodes the `shards` row into this state; the `controller` row must be decoded first.
    ///
    /// - Throws: `truncated`, `badVarint` or `invalid`.
    package mutating func takeShards(_ bytes: UnsafeRawBufferPointer) throws(DecodingError) {
        var reader = ByteReader(bytes)
        let version = try reader.readByte()
        guard version == ControllerFormat.shardsVersion else {
            throw .invalid(offset: 0, what: "version \(version) of groups and moves")
        }
        let founders = try reader.readGroups()
        let moves = try reader.readMoves()
        let arrivals = try reader.readArrivals()
        try reader.expectEnd()
        self.founders = founders
        self.moves = moves
        self.arrivals = arrivals
    }
}
