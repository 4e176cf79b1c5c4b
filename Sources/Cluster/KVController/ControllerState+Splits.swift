package import KVBase

// Plans and records the splits of shards, which the groups' leaders carry out (ShardCourse).
//
//     splitPlanned ─▶ the owner logs the split under the shard's next epoch ─▶ shardSplit: the map has both halves
//
// A plan cannot be cancelled, because a leader with an old copy could still follow it. There is one plan at a time, so
// the numbers of shards have no gaps.

extension ControllerState {
    /// The split that is under way.
    package var plannedSplit: ShardSplit? { plannedCut.flatMap { shardMap?.ranges.nextSplit(at: $0) } }

    /// The split of a shard at its middle slot.
    ///
    /// Nil if the shard is unknown or has only one slot, or if the cluster has the maximum number of shards.
    package func middleSplit(of shard: ShardID) -> ShardSplit? {
        guard let ranges = shardMap?.ranges, shard.rawValue < ranges.count else { return nil }
        let slots = ranges.slots(of: shard)
        return ranges.nextSplit(at: slots.lowerBound + slots.count / 2)
    }

    /// Why a shard cannot be split now, apart from the feature level; nil if it can.
    package func refusalOfSplit(_ shard: ShardID) -> String? {
        guard let shardMap else { return "the cluster is not initialized yet" }
        guard shard.rawValue < shardMap.shardCount else { return "there is no shard \(shard)" }
        guard shardMap.slots(of: shard).count > 1 else {
            return "shard \(shard) has only one slot, and the keys of a slot always stay together"
        }
        guard shardMap.shardCount < ShardRanges.countMax else {
            return "the cluster already has \(ShardRanges.countMax) shards, which is the limit"
        }
        guard moves[shard] == nil, !unsettledShards.contains(shard) else {
            return "shard \(shard) is moving to another group; wait until that has finished"
        }
        return plannedSplit.map { "shard \($0.shard) is being split; wait until that has finished" }
    }

    // MARK: Commands

    mutating func planSplit(of shard: ShardID, at cut: Int) -> Outcome {
        if plannedCut == cut || shardMap?.ranges.cuts.contains(cut) == true { return .unchanged }
        if let reason = refusalOfSplit(shard) { return .refused(reason) }
        guard featureLevel >= FeatureLevel.splits else {
            return .refused("the cluster's feature level was not raised; try again")
        }
        guard shardMap?.ranges.nextSplit(at: cut)?.shard == shard else {
            return .refused("slot \(cut) does not divide shard \(shard)")
        }
        plannedCut = cut
        return .applied
    }

    mutating func finishSplit(at cut: Int) -> Outcome {
        guard plannedCut == cut, let split = shardMap?.split(at: cut) else { return .unchanged }
        (plannedCut, firstOwners[split.upper]) = (nil, shardMap?.owner(of: split.upper))
        return .applied
    }

    // MARK: Bytes

    /// The `splits` row; nil if no split was ever planned.
    var encodedSplits: [UInt8]? {
        guard let splits = shardMap?.ranges.splits, plannedCut != nil || !splits.isEmpty else { return nil }
        var bytes = [ControllerFormat.splitsVersion]
        bytes.append(list: splits) { bytes, split in
            let owner = firstOwners[split.upper]
            bytes.append(fields: split.cut, owner?.group ?? GroupID(0), owner?.epoch ?? Epoch(0))
        }
        bytes.append(varint: UInt64(plannedCut ?? 0))
        return bytes
    }

    /// Decodes the `splits` row into this state; the `controller` row must be decoded first.
    package mutating func takeSplits(_ row: UnsafeRawBufferPointer) throws(DecodingError) {
        var reader = ByteReader(row)
        let version = try reader.readByte()
        guard version == ControllerFormat.splitsVersion else { throw .invalid(offset: 0, what: "version \(version)") }
        var (cuts, owners) = ([Int](), [ShardMap.Owner]())
        for _ in 0..<(try reader.readCount(atMost: ShardRanges.countMax, "splits")) {
            cuts.append(try reader.readCut())
            owners.append(ShardMap.Owner(group: try reader.readGroup(), epoch: Epoch(try reader.readVarint())))
        }
        let planned = try reader.readCut()
        try reader.expectEnd()
        guard let map = try? ShardMap(owners: shardMap?.owners ?? [], cuts: cuts),
            planned == 0 || map.ranges.nextSplit(at: planned) != nil
        else { throw .invalid(offset: 1, what: "splits that do not fit the shard map") }
        (shardMap, plannedCut, firstOwners) = (map, planned == 0 ? nil : planned, [:])
        for (split, owner) in zip(map.ranges.splits, owners) where owner.group != .controller {
            firstOwners[split.upper] = owner
        }
    }
}

extension ByteReader {
    mutating func readCut() throws(DecodingError) -> Int { try readCount(atMost: Slot.count - 1, "slots before a cut") }
}
