package import KVBase

// Encodes and decodes the state's `controller` and `shards` rows. See docs/formats/controller.md.

extension ControllerState {
    /// The canonical encoding of the state, excluding `encodedShards` and `encodedPlacement`.
    package var encoded: [UInt8] {
        var bytes = [ControllerFormat.stateVersion]
        guard let cluster, let shardMap else { return bytes + [0] }
        bytes.append(fields: true, cluster, featureLevel)
        bytes.append(table: nodes) { bytes, node in
            var flags = node.isVoter ? ControllerFormat.Flag.isVoter : 0
            if node.isLeaving { flags |= ControllerFormat.Flag.isLeaving }
            bytes.append(flags, node.incarnation, node.replaces?.rawValue)
            bytes.append(node.addresses)
        }
        bytes.append(table: groups) { bytes, replicas in
            bytes.append(table: replicas) { bytes, placement in
                bytes.append(varint: placement.node.rawValue)
                let flags = placement.isLeaving ? ControllerFormat.Flag.isLeaving : 0
                bytes.append(flags, placement.incarnation, placement.replaces?.rawValue)
            }
        }
        bytes.append(fields: nextReplica, removed)
        shardMap.encode(into: &bytes)
        return bytes
    }

    /// The `shards` row, which encodes added groups and shard moves; nil if no group was added and placement is off.
    package var encodedShards: [UInt8]? {
        guard !founders.isEmpty || placement != nil else { return nil }
        var bytes = [UInt8](fields: ControllerFormat.shardsVersion, founders)
        bytes.append(table: moves) { $0.append(fields: $1.target, $1.epoch) }
        bytes.append(table: arrivals) { bytes, arrival in
            bytes.append(fields: arrival.source, arrival.epoch, arrival.revision)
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
        let nodes = try reader.readNodes { reader throws(DecodingError) in
            var (flags, incarnation, replaces) = try reader.readFlags()
            if version == 1 { flags = ControllerFormat.Flag.isVoter }
            var node = Node(incarnation: incarnation, addresses: try reader.readAddresses())
            node.isVoter = flags & ControllerFormat.Flag.isVoter != 0
            node.isLeaving = flags & ControllerFormat.Flag.isLeaving != 0
            node.replaces = replaces.map { NodeID($0) }
            return node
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
