package import KVBase
import KVNodeCore
import KVRaft
import KVRequests

/// Describes a surviving replica, so that a recovery can choose the best one.
///
/// See docs/formats/peer-call.md.
package struct SurvivingReplica: Sendable, Equatable {
    enum Condition: UInt8 {
        case usable = 0
        case leading = 1
        /// The replica votes, but its data is damaged or lacks one of the group's shards.
        case incomplete = 2
        case stopped = 3
    }

    var replica: ReplicaID
    var condition: Condition
    var lastTerm: Term
    var lastIndex: LogIndex
    var lastMilliseconds: UInt64
    var configuration: Configuration

    /// Returns the usable replica with the newest log.
    /// - Throws: if the group needs no recovery, or no replica is usable.
    static func best(of survivors: [SurvivingReplica], in group: GroupID) throws(ServiceError) -> SurvivingReplica {
        let ranked = ranked(survivors)
        if ranked.contains(where: { $0.condition == .leading }) {
            throw ServiceError(.conflict, "group \(group) has a leader, so it needs no recovery")
        }
        if let newest = newestConfiguration(of: ranked), haveMajority(survivors) {
            let running = Set(survivors.filter { $0.condition != .stopped }.map(\.replica))
            throw ServiceError(
                .conflict,
                "group \(group) needs no recovery: \(newest.voters.count(where: running.contains)) of its \(newest.voters.count)"
                    + " voters are running. If they elect no leader, check the network between them"
            )
        }
        guard let best = ranked.first(where: { $0.condition == .usable }) else {
            throw ServiceError(
                .conflict,
                "cannot recover group \(group): no running node has an intact replica with all its shards. Start one of the"
                    + " group's nodes, or restore the cluster from a backup"
            )
        }
        return best
    }

    /// Whether the running replicas are a majority of the newest configuration that one of them has.
    static func haveMajority(_ survivors: [SurvivingReplica]) -> Bool {
        guard let newest = newestConfiguration(of: ranked(survivors)) else { return false }
        let running = Set(survivors.filter { $0.condition != .stopped }.map(\.replica))
        return [newest.voters, newest.outgoing].allSatisfy {
            $0.isEmpty || 2 * $0.count(where: running.contains) > $0.count
        }
    }

    /// The running replicas that have data, newest first; a recovery may have made one forget its configuration.
    private static func ranked(_ survivors: [SurvivingReplica]) -> [SurvivingReplica] {
        survivors.filter { $0.condition != .stopped && ($0.lastIndex > 0 || !$0.configuration.voters.isEmpty) }
            .ordered { ($0.lastTerm, $0.lastIndex, $0.replica) > ($1.lastTerm, $1.lastIndex, $1.replica) }
    }

    private static func newestConfiguration(of ranked: [SurvivingReplica]) -> Configuration? {
        ranked.first { !$0.configuration.voters.isEmpty }?.configuration
    }
}

extension SurvivingReplica {
    package var encoded: [UInt8] {
        var bytes = [condition.rawValue]
        for number in [replica.rawValue, lastTerm, lastIndex, lastMilliseconds] { bytes.append(varint: number) }
        bytes.append(lengthPrefixed: configuration.encoded)
        return bytes
    }

    /// Decodes the payload of an answer.
    /// - Throws: if the bytes are malformed.
    package init(decoding payload: [UInt8]) throws(DecodingError) {
        self = try ByteReader.decode(payload) { (reader) throws(DecodingError) in
            let code = try reader.readByte()
            guard let condition = Condition(rawValue: code) else {
                throw .invalid(offset: 0, what: "condition \(code)")
            }
            return SurvivingReplica(
                replica: ReplicaID(try reader.readVarint()),
                condition: condition,
                lastTerm: try reader.readVarint(),
                lastIndex: try reader.readVarint(),
                lastMilliseconds: try reader.readVarint(),
                configuration: try Configuration(decoding: Array(try reader.readLengthPrefixed()))
            )
        }
    }
}
