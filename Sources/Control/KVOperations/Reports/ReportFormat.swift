package import KVBase
import KVNodeCore
package import KVPlacement

// The encoding of the answer to a peer call whose topic is `report`. See docs/formats/peer-call.md.

extension NodeReport {
    /// A bound on a shard's size, so that sums of sizes cannot overflow.
    fileprivate static let shardBytesMax: UInt64 = 1 << 48

    /// The newest format version of the report; each request names the version that its sender can read.
    static let version: UInt8 = 1

    package var encoded: [UInt8] { encoded(version: Self.version) }

    package func encoded(version: UInt8) -> [UInt8] {
        var bytes: [UInt8] = []
        bytes.append(text: zone)
        bytes.append(varints: capacityBytes, usedBytes)
        bytes.append(bits: isStopping, isLogFull, hasSteppedAway)
        bytes.append(optional: multiSlotAgeSeconds)
        for ids in [stoppedGroups, handedGroups] { bytes.append(list: ids) { $0.append(varint: UInt64($1.rawValue)) } }
        bytes.append(list: groups) { $0.append($1) }
        // The keyspace sizes need no new format version: a cluster with etcd keyspaces has a feature level that
        // excludes older nodes.
        let hasKeyspaces = groups.contains { !$0.keyspaceBytes.isEmpty }
        guard version >= 1, hasKeyspaces || !foreignBytes.isEmpty || groups.contains(where: { $0.servedCost > 0 })
        else { return bytes }
        bytes.append(sizes: foreignBytes)
        for group in groups { bytes.append(varint: group.servedCost) }
        for group in groups where hasKeyspaces { bytes.append(sizes: group.keyspaceBytes) }
        return bytes
    }

    package init(decoding payload: [UInt8]) throws(DecodingError) {
        self = try ByteReader.decode(payload) { reader throws(DecodingError) in
            var report = NodeReport()
            report.zone = try reader.readText()
            report.capacityBytes = try reader.readVarint()
            report.usedBytes = try reader.readVarint()
            (report.isStopping, report.isLogFull, report.hasSteppedAway) = try reader.readBits()
            report.multiSlotAgeSeconds = try reader.readOptional()
            report.stoppedGroups = try reader.readIDs()
            report.handedGroups = try reader.readIDs()
            for _ in 0..<(try reader.readListCount()) { report.groups.append(try reader.readGroupReport()) }
            guard !reader.isAtEnd else { return report }
            report.foreignBytes = try reader.readSizes()
            for index in report.groups.indices { report.groups[index].servedCost = try reader.readVarint() }
            guard !reader.isAtEnd else { return report }
            for index in report.groups.indices { report.groups[index].keyspaceBytes = try reader.readSizes() }
            return report
        }
    }
}

extension [UInt8] {
    fileprivate mutating func append(_ group: GroupReport) {
        append(varints: UInt64(group.id.rawValue), group.leader.rawValue, group.term, group.logTime)
        append(bits: group.knowsStandings)
        append(list: group.replicas) { bytes, replica in
            bytes.append(varints: replica.id.rawValue, replica.node.rawValue, UInt64(replica.role.rawValue))
            bytes.append(varints: replica.lag, replica.arrivedBytes)
            bytes.append(bits: replica.isCaughtUp, replica.isSilent, replica.needsSnapshot)
        }
        append(sizes: group.shardBytes)
    }

    fileprivate mutating func append(sizes: [ShardID: UInt64]) {
        append(list: sizes.ordered { $0.key < $1.key }) {
            $0.append(varints: UInt64($1.key.rawValue), $1.value)
        }
    }
}

extension ByteReader {
    fileprivate mutating func readGroupReport() throws(DecodingError) -> GroupReport {
        var group = try GroupReport(id: readID(), leader: readID(), term: readVarint())
        group.logTime = try readVarint()
        (group.knowsStandings, _, _) = try readBits()
        for _ in 0..<(try readListCount()) {
            var replica = try GroupReport.Replica(id: readID(), node: readID(), role: readID())
            replica.lag = try readVarint()
            replica.arrivedBytes = try readVarint()
            (replica.isCaughtUp, replica.isSilent, replica.needsSnapshot) = try readBits()
            group.replicas.append(replica)
        }
        group.shardBytes = try readSizes()
        return group
    }

    fileprivate mutating func readSizes() throws(DecodingError) -> [ShardID: UInt64] {
        var sizes: [ShardID: UInt64] = [:]
        for _ in 0..<(try readListCount()) {
            let (start, shard): (Int, ShardID) = (offset, try readID())
            guard shard.rawValue < ShardRanges.countMax else { throw .invalid(offset: start, what: "shard \(shard)") }
            sizes[shard] = min(try readVarint(), NodeReport.shardBytesMax)
        }
        return sizes
    }
}
