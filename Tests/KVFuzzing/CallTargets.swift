import KVBase
import KVPlacement
import KVService

@testable import KVNode

/// The payloads of calls between nodes.
enum CallTargets {
    static let all = [FuzzTarget(name: "peer-call", seeds: seeds) { read(Array($0)) }]

    /// Every decoder gets every input.
    private static func read(_ payload: [UInt8]) {
        roundTrip(payload, LeaderClaims.init(decoding:), \.encoded)
        roundTrip(payload, ShardQuery.init(decoding:), \.encoded)
        roundTrip(payload, ShardFindings.init(decoding:), \.encoded)
        roundTrip(payload, SurvivingReplica.init(decoding:), \.encoded)
        roundTrip(payload, NodeReport.init(decoding:), \.encoded)
        roundTrip(payload, ClusterPlacement.init(decoding:), \.encoded)
        consume(try? LeadershipRequest(decoding: payload))
        consume(try? Introduction(decoding: payload))
    }

    private static func seeds() -> [[UInt8]] {
        let shards = [ShardID(1), ShardID(300)]
        let row = ScanPage.Row(key: [1, 2], value: [3], version: 4, expiresAt: 5)
        return [
            LeaderClaims([GroupID(1): 2, GroupID(3): 400]).encoded,
            ShardQuery(scan: ScanRequest(start: [1], end: [2]), consistency: .linearizable, shards: shards).encoded,
            ShardFindings(shards, page: ScanPage(rows: [row, row], hasMore: true)).encoded,
        ] + placementSeeds()
    }

    private static func placementSeeds() -> [[UInt8]] {
        var (report, status) = (NodeReport(), ClusterPlacement())
        report.groups = [GroupReport(id: GroupID(1), leader: NodeID(2), term: 3)]
        report.groups[0].replicas = [.init(id: ReplicaID(4), node: NodeID(2), role: .voter)]
        report.groups[0].shardBytes = [ShardID(5): 600]
        status.nodes = [.init(id: NodeID(1))]
        status.groups = [.init(id: GroupID(1))]
        status.steps = [PlacementStep(.move, GroupID(1), from: NodeID(1), to: NodeID(2))]
        status.goals = [.init(.zones, isMet: true, "ok")]
        status.waiting = [.init(.bytes, isBlocked: false, "later")]
        return [report.encoded, status.encoded]
    }

    /// If the payload decodes, the value must survive being encoded and decoded again.
    private static func roundTrip<Value: Equatable>(
        _ payload: [UInt8],
        _ decode: ([UInt8]) throws -> Value,
        _ encode: (Value) -> [UInt8]
    ) {
        guard let value = try? decode(payload) else { return }
        require((try? decode(encode(value))) == value, "\(value) changes when it is sent again")
    }
}
