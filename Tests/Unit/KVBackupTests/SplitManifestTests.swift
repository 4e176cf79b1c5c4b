import KVAdminModel
import KVBase
import Testing

@testable import KVBackup

/// The cluster was created with two shards.
struct SplitManifestTests {
    private func snapshot(of group: UInt32, _ shards: [UInt32: Range<Int>?], knowing count: Int) -> HeldSnapshot {
        let tablets = shards.sorted { $0.key < $1.key }.map { shard, slots in
            HeldSnapshot.Tablet(
                shard: ShardID(shard),
                epoch: Epoch(slots == nil ? 1 : 2),
                directory: "d",
                appliedIndex: 1,
                revision: 1,
                loggedTime: 1,
                chainedHash: 1,
                files: [],
                lastRound: nil,
                slots: slots
            )
        }
        return HeldSnapshot(
            id: "1",
            cluster: SavedBackup.cluster,
            node: NodeID(UInt64(group)),
            incarnation: Incarnation(1),
            shardCount: count,
            initialShardCount: count > 2 ? 2 : nil,
            isFenced: false,
            groups: [.init(id: GroupID(group), index: 1, term: 1, tablets: tablets)],
            replicas: 3
        )
    }

    /// Group 1 was captured before it split off shard 2, and group 2 after it split off shard 3.
    private var withGap: BackupManifest {
        let later = snapshot(of: 2, [1: 8192..<9000, 3: 9000..<16384], knowing: 4)
        return BackupManifest([snapshot(of: 1, [0: nil], knowing: 2), later], createdAtMs: 1) { _, _ in [] }
    }

    @Test func `nodes with different maps supply each slot once, in a format that older releases refuse`() throws {
        let manifest = try BackupManifest(decoding: withGap.encoded(), "m")
        #expect(manifest.shardCount == 3 && manifest.configuredShardCount == 2)
        #expect(manifest.tablets.map(\.slots?.range) == [0..<8192, 8192..<9000, 9000..<16384])
        let refusal = #expect(throws: BackupError.self) {
            let _: BackupManifest = try ChecksummedJSON.decode(manifest.encoded(), formatMax: 3, "m")
        }
        #expect(refusal?.kind == .usage)
    }

    @Test(arguments: [UInt32(0), 2]) func `a shard from before its split wins over a moved half`(half: UInt32) throws {
        let moved = snapshot(of: 2, [1: nil, half: half == 0 ? 0..<100 : 100..<8192], knowing: 3)
        let snapshots = [moved, snapshot(of: 1, [0: nil], knowing: 2)]
        let manifest = BackupManifest(snapshots, createdAtMs: 1) { _, _ in [] }
        #expect(manifest.fault == nil && manifest.groups.map { $0.tablets.map(\.shard) } == [[0], [1]])
        #expect(try !String(decoding: manifest.encoded(), as: UTF8.self).contains("slots"))
        #expect(ShardCoverage(snapshots).outdated == (half == 0 ? "slots 0-99" : "slots 100-8191"))
    }

    @Test func `a half that no group supplied is missing`() {
        let snapshots = [snapshot(of: 2, [1: nil], knowing: 2), snapshot(of: 1, [0: 0..<100], knowing: 3)]
        #expect(ShardCoverage(snapshots).missing == "slots 100-8191")
    }

    @Test(arguments: [8999..<16384, 9001..<16384, 9000..<16385, 9000..<9000, -5..<3, nil])
    func `ranges that overlap, leave a gap or are absent are damage`(slots: Range<Int>?) {
        var manifest = withGap
        manifest.groups[1].tablets[1].slots = slots.map { .init($0) }
        #expect(manifest.fault == "the shards do not cover each slot exactly once")
    }
}
