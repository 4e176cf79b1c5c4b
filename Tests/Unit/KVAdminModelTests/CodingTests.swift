import Foundation
import KVAdminModel
import KVBase
import Testing

struct CodingTests {
    private func decode<Value: Decodable>(_ type: Value.Type, _ json: String = "{}") throws -> Value {
        try JSONDecoder().decode(type, from: Data(json.utf8))
    }

    /// The fields of a node's response, as `name=value`.
    private func response(_ report: some Encodable) -> [String] {
        ResponseFields(of: report).all.map { "\($0.name)=\($0.value ?? "null")" }
    }

    /// The compiler does not catch a missing coding key if the property has a default value.
    @Test func `every stored property has a coding key, unless only the server uses it`() throws {
        let reports: [(any Encodable, serverOnly: Set<String>)] = try [
            (
                decode(
                    NodeStatus.self,
                    #"{"removed":true,"locations":[{}],"evictionRulesSinceMs":1,"standby":{},"#
                        + #""featureLevel":14,"featureLevelMax":14,"standbyNodes":["4"],"silentStandbyNodes":["4"]}"#
                ),
                ["keptTabletCount", "slotRanges", "addresses"]
            ),
            (decode(NodeStatus.Storage.self), ["dataBytes", "expiredKeys", "evictedKeys"]),
            (decode(NodeStatus.GroupLocation.self), ["voterCount"]),
            (decode(NodeStatus.Group.self), []),
            (decode(NodeStatus.Peer.self), []),
            (decode(NodeStatus.Standby.self), []),
            (decode(NodeStatus.Disk.self), []),
            (decode(NodeStatus.Snapshot.self), []),
            (decode(ClusterMembers.self), []),
            (decode(ClusterMembers.Replica.self), []),
            (decode(ShardDigest.self, #"{"replicas":3,"shardCount":1}"#), []),
            (ClusterPlacement(), []),
            (ClusterPlacement.Node(id: NodeID(1)), []),
            (ClusterPlacement.Group(id: GroupID(1)), []),
            (ClusterPlacement.Goal(goal: "", isMet: true, text: ""), []),
            (ClusterPlacement.Wait(goal: "", isBlocked: true, text: ""), []),
            (PlacementPlan(), []),
        ]
        for (report, serverOnly) in reports {
            let properties = Set(Mirror(reflecting: report).children.compactMap(\.label)).subtracting(serverOnly)
            #expect(response(report).count == properties.count, "\(type(of: report))")
        }
    }

    @Test func `a response keeps the order of the fields, and has null for nil`() {
        let replica = ClusterMembers.Replica(group: GroupID(2), replica: ReplicaID(5), role: "voter", lag: nil)
        #expect(response(replica) == ["group=2", "replica=5", "role=voter", "lag=null"])
    }

    @Test func `a digest without placement leaves out the counts`() {
        let digest = ShardDigest(group: GroupID(1), shard: ShardID(2), appliedIndex: 3, keys: 4, hash: 255)
        #expect(response(digest) == ["group=1", "shard=2", "appliedIndex=3", "keys=4", "hash=00000000000000ff"])
    }

    @Test func `nodes send reachable, and clients encode isReachable`() throws {
        let member = try decode(ClusterMembers.Member.self, #"{"reachable":true}"#)
        #expect(response(member).filter { $0.hasSuffix("=true") } == ["reachable=true"])
        #expect(String(decoding: try JSONEncoder().encode(member), as: UTF8.self).contains(#""isReachable":true"#))
    }

    @Test func `a lenient type converts numbers and strings, and ignores other values`() throws {
        let json = #"{"id":1,"term":"2","leader":[],"lastIndex":-1,"lag":{"3":"4","5":"x"},"shards":null}"#
        let group = try decode(NodeStatus.Group.self, json)
        #expect(group.id == "1" && group.term == 2 && group.lag == ["3": 4])
        #expect(group.leader == nil && group.lastIndex == 0 && group.shards.isEmpty)
    }

    @Test func `an incomplete description of a backup is an error`() {
        #expect(throws: Swift.DecodingError.self) { try decode(HeldSnapshot.File.self, #"{"name":"1.sst"}"#) }
    }
}
