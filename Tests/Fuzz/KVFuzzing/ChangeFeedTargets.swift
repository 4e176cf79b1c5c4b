import KVBase
import KVRequests

@testable import KVRouting

/// Fuzzes the change stream's positions, and the messages with which nodes read each other's changes.
enum ChangeFeedTargets {
    static let all = [FuzzTarget(name: "change-position", seeds: { [Array(position.text.utf8)] }, run: readPosition)]

    private static let position = ChangePosition(cluster: ClusterID(high: 1, low: 2), revisions: [0, 300, .max, 7])

    /// Parses the input as a position twice: once as it is, and once Base64-encoded.
    private static func readPosition(_ bytes: UnsafeRawBufferPointer) {
        for text in [String(decoding: bytes, as: UTF8.self), Base64.encodeURLSafe(Array(bytes))] {
            if let parsed = try? ChangePosition(parsing: text) {
                require(parsed.text == text, "a position has two texts")
            }
        }
    }

    /// Seeds for the target `peer-call`.
    static func callSeeds() -> [[UInt8]] {
        let shard = ShardID(300)
        let filter = ChangeFilter(keys: [[1]], prefixes: [[2, 3]])
        var long = ChangeEvent(shard: shard, revision: 4, key: [2], kind: .set, type: .string, time: 9)
        long.omittedValueBytes = 1 << 28
        let events = [
            long,
            ChangeEvent(shard: shard, revision: 5, key: [1], kind: .set, type: .string, time: 9, value: [4]),
            ChangeEvent(shard: shard, revision: 6, key: [], kind: .flush, type: nil, time: 9, slots: 4...9),
        ]
        return [
            ChangeRead(starts: [.init(shard: shard, after: 4, reached: 6)], filter: filter, eventsMax: 9).encoded,
            ChangeRead(starts: [.init(shard: shard)], shardCount: 301).encoded,
            [ShardChanges(shard: shard, floor: 1, newest: 7, through: 6, events: events)].encoded,
        ]
    }
}
