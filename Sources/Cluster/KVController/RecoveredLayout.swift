package import KVBase

/// The members, replicas and shards with which a recovered cluster starts.
///
/// See docs/formats/recovery.md.
package struct RecoveredLayout: Sendable, Equatable {
    /// The replica from which a group continues.
    package struct Survivor: Sendable, Equatable {
        package var replica: ReplicaID
        package var node: NodeID

        package init(_ replica: ReplicaID, on node: NodeID) { (self.replica, self.node) = (replica, node) }
    }

    /// Where a shard's data comes from, if no group has it.
    package enum Remains: Sendable, Equatable {
        /// Nothing is left, and the shard starts empty.
        case nothing
        /// The owner's node has kept a tablet with the shard's slots: the one with this logged time, or for 0 the newest.
        case keptTablet(loggedTime: UInt64)

        init?(code: UInt64, loggedTime: UInt64) {
            guard code == 1 || (code == 0 && loggedTime == 0) else { return nil }
            self = code == 0 ? .nothing : .keptTablet(loggedTime: loggedTime)
        }

        var fields: (code: UInt64, loggedTime: UInt64) {
            switch self {
            case .nothing: (0, 0)
            case .keptTablet(let time): (1, time)
            }
        }
    }

    /// A shard's owner, if the surviving data contradicts the shard map.
    package struct Owner: Sendable, Equatable {
        package var group: GroupID
        /// The epoch under which the shard serves again.
        package var epoch: Epoch
        /// The epoch of the group's tablet; nil if the group must first repeat the split that creates the tablet.
        package var heldEpoch: Epoch?

        package init(_ group: GroupID, epoch: Epoch, heldEpoch: Epoch?) {
            (self.group, self.epoch, self.heldEpoch) = (group, epoch, heldEpoch)
        }
    }

    /// The members that stay, each with its replica of group 0.
    package var survivors: [NodeID: ReplicaID]
    /// The node from whose replica group 0 continues.
    package var voter: NodeID
    /// A number above the ids of all replicas of the old cluster.
    package var firstNewReplica: UInt64
    /// The data groups that continue from one replica; the other groups keep their majority.
    package var groups: [GroupID: Survivor] = [:]
    /// The splits that the data groups have and group 0 lacks, oldest first.
    package var missedCuts: [Int] = []
    /// The upper halves of splits that another group than the recorded one must repeat.
    package var repeatedSplits: [ShardID: GroupID] = [:]
    package var owners: [ShardID: Owner] = [:]
    /// The shards that their owners must first adopt from outside any group; this needs `FeatureLevel.commonCuts`.
    package var remains: [ShardID: Remains] = [:]

    package init(survivors: [NodeID: ReplicaID], voter: NodeID, firstNewReplica: UInt64) {
        (self.survivors, self.voter, self.firstNewReplica) = (survivors, voter, firstNewReplica)
    }
}

extension RecoveredLayout: EncodedField {
    package func write(to bytes: inout [UInt8]) {
        bytes.append(fields: survivors, voter, firstNewReplica, groups.mapValues { [$0.replica: $0.node] })
        bytes.append(fields: missedCuts, repeatedSplits)
        bytes.append(table: owners) { $0.append(fields: $1.group, $1.epoch, $1.heldEpoch ?? Epoch(0)) }
        if !remains.isEmpty { bytes.append(table: remains) { $0.append(fields: $1.fields.code, $1.fields.loggedTime) } }
    }

    init(_ reader: inout ByteReader) throws(DecodingError) {
        self.init(
            survivors: try reader.readNodes { reader throws(DecodingError) in ReplicaID(try reader.readCounter()) },
            voter: try reader.readID(),
            firstNewReplica: try reader.readCounter()
        )
        for (group, replicas) in try reader.readGroups() {
            guard replicas.count == 1, let (id, node) = replicas.first, id.rawValue < ByteReader.counterMax else {
                throw .invalid(offset: reader.offset, what: "the survivor of group \(group)")
            }
            groups[group] = Survivor(id, on: node)
        }
        for _ in 0..<(try reader.readCount(atMost: ShardRanges.countMax, "splits")) {
            missedCuts.append(try reader.readCut())
        }
        repeatedSplits = try reader.readShards("splits") { reader throws(DecodingError) in try reader.readGroup() }
        owners = try reader.readShards("owners") { reader throws(DecodingError) in
            let (group, epoch, held) = (try reader.readGroup(), try reader.readCounter(), try reader.readCounter())
            return Owner(group, epoch: Epoch(epoch), heldEpoch: held == 0 ? nil : Epoch(held))
        }
        guard !reader.isAtEnd else { return }
        remains = try reader.readShards("remains") { reader throws(DecodingError) in
            let (start, code) = (reader.offset, try reader.readVarint())
            guard let kind = Remains(code: code, loggedTime: try reader.readVarint()) else {
                throw .invalid(offset: start, what: "remains of kind \(code)")
            }
            return kind
        }
        if remains.isEmpty { throw .invalid(offset: reader.offset, what: "an empty list of remains") }
    }
}

extension ByteReader {
    /// A bound on ids and epochs, which leaves room to count on.
    fileprivate static let counterMax: UInt64 = 1 << 61

    fileprivate mutating func readCounter() throws(DecodingError) -> UInt64 {
        let (start, number) = (offset, try readVarint())
        guard number < Self.counterMax else { throw .invalid(offset: start, what: "id or epoch \(number)") }
        return number
    }
}
