package import KVBase

// Encodes and decodes the `placement` row. It holds extra fields for the items in the `controller` and `shards` rows,
// in the same order. See docs/formats/controller.md.

extension ControllerState {
    /// The encoded `placement` row; nil while placement is off.
    package var encodedPlacement: [UInt8]? {
        guard let placement else { return nil }
        var bytes = [ControllerFormat.placementVersion, UInt8(clamping: placement.replicas)]
        bytes.append(bits: placement.isPaused, placement.mayDivide)
        bytes.append(fields: highestRemovedGroup, reversals)
        for (_, node) in nodes.ordered(by: { $0.key < $1.key }) { bytes.append(fields: node.isDraining, node.zone) }
        for (group, replicas) in groups.ordered(by: { $0.key < $1.key }) {
            bytes.append(bits: pinnedGroups.contains(group), manualGroups.contains(group))
            bytes.append(varint: lastMultiSlotUse[group] ?? 0)
            bytes.append(varint: recoveries[group] ?? 0)
            for (_, replica) in replicas.ordered(by: { $0.key < $1.key }) {
                bytes.append(bits: replica.isVoter, replica.isArriving, replica.isLosingVote)
            }
        }
        for shard in moves.keys.ordered() { bytes.append(bits: startedShards.contains(shard)) }
        for shard in arrivals.keys.ordered() { bytes.append(bits: unsettledShards.contains(shard)) }
        return bytes
    }

    /// Decodes the `placement` row into this state; the `controller` and `shards` rows must be decoded first.
    ///
    /// - Throws: `truncated`, `badVarint`, or `invalid`; the state is then unchanged.
    package mutating func takePlacement(_ bytes: UnsafeRawBufferPointer) throws(DecodingError) {
        var reader = ByteReader(bytes)
        var read = self
        read.placement = try reader.readPolicy()
        read.highestRemovedGroup = try reader.readGroup()
        read.reversals = try reader.readVarint()
        for id in nodes.keys.ordered() {
            read.nodes[id]?.isDraining = try reader.readFlag()
            read.nodes[id]?.zone = try reader.readText(atMost: ControllerFormat.textBytesMax)
        }
        for (group, replicas) in groups.ordered(by: { $0.key < $1.key }) {
            let (isPinned, isManual, _) = try reader.readFlags(count: 2)
            if isPinned { read.pinnedGroups.insert(group) }
            if isManual { read.manualGroups.insert(group) }
            let time = try reader.readVarint()
            if time > 0 { read.lastMultiSlotUse[group] = time }
            let recovery = try reader.readVarint()
            if recovery > 0 { read.recoveries[group] = recovery }
            for (id, var replica) in replicas.ordered(by: { $0.key < $1.key }) {
                (replica.isVoter, replica.isArriving, replica.isLosingVote) = try reader.readFlags(count: 3)
                read.groups[group]?[id] = replica
            }
        }
        for shard in moves.keys.ordered() where try reader.readFlag() { read.startedShards.insert(shard) }
        for shard in arrivals.keys.ordered() where try reader.readFlag() { read.unsettledShards.insert(shard) }
        try reader.expectEnd()
        self = read
    }
}

extension ByteReader {
    fileprivate mutating func readPolicy() throws(DecodingError) -> PlacementPolicy {
        let version = try readByte()
        guard version == ControllerFormat.placementVersion else {
            throw .invalid(offset: 0, what: "placement version \(version)")
        }
        var policy = PlacementPolicy(replicas: Int(try readByte()))
        guard PlacementPolicy.replicasRange.contains(policy.replicas) else {
            throw .invalid(offset: 1, what: "\(policy.replicas) replicas")
        }
        (policy.isPaused, policy.mayDivide, _) = try readFlags(count: 2)
        return policy
    }

    fileprivate mutating func readFlags(count: Int) throws(DecodingError) -> (Bool, Bool, Bool) {
        let byte = try readByte()
        guard byte >> count == 0 else { throw .invalid(offset: offset - 1, what: "flags \(byte)") }
        return (byte & 1 != 0, byte & 2 != 0, byte & 4 != 0)
    }
}
