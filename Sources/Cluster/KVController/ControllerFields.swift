import KVBase

// Encodes and decodes the fields that are common to controller commands and stored rows. See
// docs/formats/controller.md.

extension [UInt8] {
    mutating func append(_ flags: UInt8, _ incarnation: Incarnation?, _ replaces: UInt64?) {
        var flags = flags
        if incarnation != nil { flags |= ControllerFormat.Flag.hasIncarnation }
        if replaces != nil { flags |= ControllerFormat.Flag.replaces }
        append(flags)
        if let incarnation { append(littleEndian: incarnation.rawValue) }
        if let replaces { append(varint: replaces) }
    }

    mutating func append(_ replicas: [ControllerCommand.Replica]) {
        append(varint: UInt64(replicas.count))
        for named in replicas {
            append(varint: UInt64(named.group.rawValue))
            append(varint: named.replica.rawValue)
        }
    }

    mutating func append(_ cluster: ClusterID) {
        append(littleEndian: cluster.high)
        append(littleEndian: cluster.low)
    }

    mutating func append(_ addresses: [String: String]) {
        append(varint: UInt64(addresses.count))
        for (protocolName, address) in addresses.ordered(by: { $0.key.utf8.lexicographicallyPrecedes($1.key.utf8) }) {
            append(lengthPrefixed: Array(protocolName.utf8))
            append(lengthPrefixed: Array(address.utf8))
        }
    }

    mutating func append(_ groups: [GroupID: [ReplicaID: NodeID]]) {
        append(varint: UInt64(groups.count))
        for (group, replicas) in groups.ordered(by: { $0.key < $1.key }) {
            append(varint: UInt64(group.rawValue))
            append(varint: UInt64(replicas.count))
            for (replica, node) in replicas.ordered(by: { $0.key < $1.key }) {
                append(varint: replica.rawValue)
                append(varint: node.rawValue)
            }
        }
    }
}

extension ByteReader {
    mutating func readFlags() throws(DecodingError) -> (UInt8, Incarnation?, UInt64?) {
        let flags = try readByte()
        guard flags <= ControllerFormat.Flag.all else { throw .invalid(offset: offset - 1, what: "flags \(flags)") }
        var incarnation: Incarnation?
        var replaces: UInt64?
        if flags & ControllerFormat.Flag.hasIncarnation != 0 { incarnation = Incarnation(try readLittleEndian()) }
        if flags & ControllerFormat.Flag.replaces != 0 { replaces = try readVarint() }
        return (flags, incarnation, replaces)
    }

    mutating func readPlacements() throws(DecodingError) -> [GroupID: [ReplicaID: ControllerState
        .Placement]]
    {
        var groups: [GroupID: [ReplicaID: ControllerState.Placement]] = [:]
        var lastGroup: UInt64?
        for _ in 0..<(try readCount(atMost: ControllerFormat.groupsMax, "groups")) {
            let start = offset
            let number = try readAscending(&lastGroup, "group")
            guard let group = UInt32(exactly: number) else { throw .invalid(offset: start, what: "group \(number)") }
            var replicas: [ReplicaID: ControllerState.Placement] = [:]
            var lastReplica: UInt64?
            for _ in 0..<(try readCount(atMost: ControllerFormat.replicasMax, "replicas")) {
                let replica = ReplicaID(try readAscending(&lastReplica, "replica"))
                var placement = ControllerState.Placement(node: NodeID(try readVarint()))
                let (flags, incarnation, replaces) = try readFlags()
                placement.incarnation = incarnation
                placement.isLeaving = flags & ControllerFormat.Flag.isLeaving != 0
                placement.replaces = replaces.map { ReplicaID($0) }
                replicas[replica] = placement
            }
            groups[GroupID(group)] = replicas
        }
        return groups
    }

    mutating func readReplicas() throws(DecodingError) -> [ControllerCommand.Replica] {
        var replicas: [ControllerCommand.Replica] = []
        for _ in 0..<(try readCount(atMost: ControllerFormat.groupsMax * ControllerFormat.replicasMax, "replicas")) {
            replicas.append(ControllerCommand.Replica(try readGroup(), ReplicaID(try readVarint())))
        }
        return replicas
    }

    mutating func readRemoved() throws(DecodingError) -> [NodeID: [Incarnation]] {
        var removed: [NodeID: [Incarnation]] = [:]
        var last: UInt64?
        for _ in 0..<(try readCount(atMost: ControllerFormat.removedNodesMax, "removed nodes")) {
            let node = NodeID(try readAscending(&last, "node"))
            var lives: [Incarnation] = []
            for _ in 0..<(try readCount(atMost: ControllerFormat.removedMax, "lives")) {
                lives.append(Incarnation(try readLittleEndian()))
            }
            removed[node] = lives
        }
        return removed
    }

    mutating func readCluster() throws(DecodingError) -> ClusterID {
        let high: UInt64 = try readLittleEndian()
        return ClusterID(high: high, low: try readLittleEndian())
    }

    mutating func readFeatureLevel() throws(DecodingError) -> UInt32 {
        let start = offset
        let level = try readVarint()
        guard let level = UInt32(exactly: level) else { throw .invalid(offset: start, what: "feature level \(level)") }
        return level
    }

    mutating func readFlag() throws(DecodingError) -> Bool {
        let byte = try readByte()
        guard byte < 2 else { throw .invalid(offset: offset - 1, what: "flag \(byte)") }
        return byte == 1
    }

    mutating func readAscending(_ last: inout UInt64?, _ what: String) throws(DecodingError) -> UInt64 {
        let start = offset
        let number = try readVarint()
        if let last, number <= last { throw .invalid(offset: start, what: "\(what) \(number) after \(last)") }
        last = number
        return number
    }

    mutating func readAddresses() throws(DecodingError) -> [String: String] {
        var addresses: [String: String] = [:]
        var last: [UInt8]?
        for _ in 0..<(try readCount(atMost: ControllerFormat.addressesMax, "addresses")) {
            let start = offset
            let protocolName = try readText(atMost: ControllerFormat.textBytesMax)
            if let last, !last.lexicographicallyPrecedes(protocolName.utf8) {
                throw .invalid(offset: start, what: "addresses out of order")
            }
            last = Array(protocolName.utf8)
            addresses[protocolName] = try readText(atMost: ControllerFormat.textBytesMax)
        }
        return addresses
    }

    mutating func readGroups() throws(DecodingError) -> [GroupID: [ReplicaID: NodeID]] {
        var groups: [GroupID: [ReplicaID: NodeID]] = [:]
        var lastGroup: UInt64?
        for _ in 0..<(try readCount(atMost: ControllerFormat.groupsMax, "groups")) {
            let start = offset
            let number = try readAscending(&lastGroup, "group")
            guard let group = UInt32(exactly: number) else { throw .invalid(offset: start, what: "group \(number)") }
            var replicas: [ReplicaID: NodeID] = [:]
            var lastReplica: UInt64?
            for _ in 0..<(try readCount(atMost: ControllerFormat.replicasMax, "replicas")) {
                let replica = ReplicaID(try readAscending(&lastReplica, "replica"))
                replicas[replica] = NodeID(try readVarint())
            }
            groups[GroupID(group)] = replicas
        }
        return groups
    }

    mutating func readShard() throws(DecodingError) -> ShardID {
        let start = offset
        let number = try readVarint()
        guard let shard = UInt32(exactly: number) else { throw .invalid(offset: start, what: "shard \(number)") }
        return ShardID(shard)
    }

    mutating func readMoves() throws(DecodingError) -> [ShardID: ControllerState.Move] {
        var moves: [ShardID: ControllerState.Move] = [:]
        var last: ShardID?
        for _ in 0..<(try readCount(atMost: ShardMapFormat.shardsMax, "moves")) {
            let shard = try readShard(after: &last)
            let target = try readGroup()
            moves[shard] = ControllerState.Move(to: target, epoch: Epoch(try readVarint()))
        }
        return moves
    }

    mutating func readArrivals() throws(DecodingError) -> [ShardID: ControllerState.Arrival] {
        var arrivals: [ShardID: ControllerState.Arrival] = [:]
        var last: ShardID?
        for _ in 0..<(try readCount(atMost: ShardMapFormat.shardsMax, "arrivals")) {
            let shard = try readShard(after: &last)
            arrivals[shard] = ControllerState.Arrival(
                from: try readGroup(),
                epoch: Epoch(try readVarint()),
                revision: try readVarint(),
                chainedHash: try readLittleEndian()
            )
        }
        return arrivals
    }

    mutating func readShard(after last: inout ShardID?) throws(DecodingError) -> ShardID {
        let start = offset
        let shard = try readShard()
        if let last, shard <= last { throw .invalid(offset: start, what: "shard \(shard) after \(last)") }
        last = shard
        return shard
    }

    func expectEnd() throws(DecodingError) {
        guard isAtEnd else { throw .invalid(offset: offset, what: "\(remaining) bytes left over") }
    }
}
