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

    mutating func append(_ addresses: [String: String]) {
        let ordered = addresses.ordered { $0.key.utf8.lexicographicallyPrecedes($1.key.utf8) }
        append(list: ordered) { $0.append(fields: $1.key, $1.value) }
    }
}

extension ControllerCommand.Replica: EncodedField {
    package func write(to bytes: inout [UInt8]) { bytes.append(fields: group, replica) }
}

extension ByteReader {
    typealias Read<Value> = (inout ByteReader) throws(DecodingError) -> Value

    /// Reads what `append(table:)` wrote, and checks that the ids ascend.
    ///
    /// Errors call an id by `name`, and the entries by `plural`.
    private mutating func readTable<ID: RawRepresentable & Hashable, Value>(
        _ name: String,
        _ plural: String,
        atMost limit: Int,
        _ read: Read<Value>
    ) throws(DecodingError) -> [ID: Value] where ID.RawValue: FixedWidthInteger {
        var table: [ID: Value] = [:]
        var last: ID.RawValue?
        for _ in 0..<(try readCount(atMost: limit, plural)) {
            let (start, number) = (offset, try readVarint(as: ID.RawValue.self, name))
            if let last, number <= last { throw .invalid(offset: start, what: "\(name) \(number) after \(last)") }
            guard let id = ID(rawValue: number) else { throw .invalid(offset: start, what: "\(name) \(number)") }
            last = number
            table[id] = try read(&self)
        }
        return table
    }

    mutating func readNodes<Value>(_ read: Read<Value>) throws(DecodingError) -> [NodeID: Value] {
        try readTable("node", "nodes", atMost: ControllerFormat.nodesMax, read)
    }

    mutating func readShards<Value>(_ plural: String, _ read: Read<Value>) throws(DecodingError) -> [ShardID: Value] {
        try readTable("shard", plural, atMost: ShardMapFormat.shardsMax, read)
    }

    private mutating func readGroups<Value>(_ read: Read<Value>) throws(DecodingError) -> [GroupID: [ReplicaID: Value]]
    {
        try readTable("group", "groups", atMost: ControllerFormat.groupsMax) { reader throws(DecodingError) in
            try reader.readTable("replica", "replicas", atMost: ControllerFormat.replicasMax, read)
        }
    }

    mutating func readFlags() throws(DecodingError) -> (UInt8, Incarnation?, UInt64?) {
        let flags = try readByte()
        guard flags <= ControllerFormat.Flag.all else { throw .invalid(offset: offset - 1, what: "flags \(flags)") }
        var incarnation: Incarnation?
        var replaces: UInt64?
        if flags & ControllerFormat.Flag.hasIncarnation != 0 { incarnation = Incarnation(try readLittleEndian()) }
        if flags & ControllerFormat.Flag.replaces != 0 { replaces = try readVarint() }
        return (flags, incarnation, replaces)
    }

    mutating func readPlacements() throws(DecodingError) -> [GroupID: [ReplicaID: ControllerState.Placement]] {
        try readGroups { reader throws(DecodingError) in
            var placement = ControllerState.Placement(node: NodeID(try reader.readVarint()))
            let (flags, incarnation, replaces) = try reader.readFlags()
            placement.incarnation = incarnation
            placement.isLeaving = flags & ControllerFormat.Flag.isLeaving != 0
            placement.replaces = replaces.map { ReplicaID($0) }
            return placement
        }
    }

    mutating func readReplicas() throws(DecodingError) -> [ControllerCommand.Replica] {
        var replicas: [ControllerCommand.Replica] = []
        for _ in 0..<(try readCount(atMost: ControllerFormat.groupsMax * ControllerFormat.replicasMax, "replicas")) {
            replicas.append(ControllerCommand.Replica(try readGroup(), ReplicaID(try readVarint())))
        }
        return replicas
    }

    mutating func readRemoved() throws(DecodingError) -> [NodeID: [Incarnation]] {
        try readTable("node", "removed nodes", atMost: ControllerFormat.removedNodesMax) {
            reader throws(DecodingError) in
            var lives: [Incarnation] = []
            for _ in 0..<(try reader.readCount(atMost: ControllerFormat.removedMax, "lives")) {
                lives.append(Incarnation(try reader.readLittleEndian()))
            }
            return lives
        }
    }

    mutating func readFeatureLevel() throws(DecodingError) -> UInt32 {
        try readVarint(as: UInt32.self, "feature level")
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
        try readGroups { reader throws(DecodingError) in NodeID(try reader.readVarint()) }
    }

    mutating func readShard() throws(DecodingError) -> ShardID { ShardID(try readVarint(as: UInt32.self, "shard")) }

    mutating func readMoves() throws(DecodingError) -> [ShardID: ControllerState.Move] {
        try readShards("moves") { reader throws(DecodingError) in
            ControllerState.Move(to: try reader.readGroup(), epoch: Epoch(try reader.readVarint()))
        }
    }

    mutating func readArrivals() throws(DecodingError) -> [ShardID: ControllerState.Arrival] {
        try readShards("arrivals") { reader throws(DecodingError) in
            ControllerState.Arrival(
                from: try reader.readGroup(),
                epoch: Epoch(try reader.readVarint()),
                revision: try reader.readVarint(),
                chainedHash: try reader.readLittleEndian()
            )
        }
    }
}
