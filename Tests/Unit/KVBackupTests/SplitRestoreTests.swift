import KVBase
import KVController
import KVEnvironment
import KVInspection
import KVReplication
import KVRequests
import KVShard
import KVSimulation
import KVStorage
import Testing

@testable import KVBackup
@testable import KVRestore

/// Group 1 has shard 0 under epoch 1, and group 2 has shard 1 under epoch 4.
///
/// The slots of the tags are 3300 for `{b}`, 7365 for `{c}`, 11298 for `{d}` and 15495 for `{a}`.
struct SplitRestoreTests {
    private let script: LogScript

    init() throws { script = try LogScript(hasMoved: true) }

    private func batch(setting key: String) -> RequestBatch {
        var batch = RequestBatch()
        Array(key.utf8).withUnsafeBytes { batch.put($0, $0, tag: 0) }
        return batch
    }

    @discardableResult
    private func put(_ key: String, _ shard: UInt32, epoch: UInt64, in group: UInt32) -> Entry {
        var builder = EntryBuilder()
        let batch = batch(setting: key)
        builder.append(batch.items[0], of: batch, shard: ShardID(shard), epoch: Epoch(epoch))
        return script.append(builder.payload, in: group)
    }

    @discardableResult
    private func lock(_ key: String, _ shard: UInt32, epoch: UInt64, in group: UInt32) -> Entry {
        script.step(1, .lock([Slot(key: Array(key.utf8))], RowQuery()), shard, epoch: epoch, in: group)
    }

    private func read<Value>(_ name: String, _ saved: SavedBackup, _ body: (Tablet) throws -> Value) throws -> Value {
        let offline = try OfflineTablet(
            saved.environment,
            directory: "/new1/groups/" + name,
            mark: TabletMark(),
            creates: false
        )
        let value = try body(offline.tablet)
        try offline.finish()
        return value
    }

    private func taggedKeys(in tablet: Tablet) throws -> [String] {
        let rows = try tablet.makeIterator(prefix: [TabletRows.userPrefix, UInt8(ascii: "{")], fillCache: false)
        var keys: [String] = []
        try rows.seekToFirst()
        while rows.isValid {
            keys.append(String(decoding: rows.key.dropFirst(), as: UTF8.self))
            try rows.next()
        }
        return keys
    }

    /// The tagged keys of each restored shard.
    private func keys(_ saved: SavedBackup) throws -> [[String]] {
        try saved.marks(in: "/new1").indices.map { try read("1/\($0)-1-\($0 + 1)", saved, taggedKeys) }
    }

    private func restore(until end: WALReplay.ReplayEnd?) throws -> [[String]] {
        try script.saved.disk.removeTree("/new1")
        _ = try script.saved.restore(until: end)
        return try keys(script.saved)
    }

    private func controllerState() throws -> ControllerState {
        try read("0/0-1-1", script.saved) { tablet in
            let rows = try ["controller", "splits"].map { try tablet.get(TabletRows.internalKey($0)) ?? [] }
            var state = try rows[0].withUnsafeBytes { try ControllerState($0) }
            try rows[1].withUnsafeBytes { try state.takeSplits($0) }
            return state
        }
    }

    /// Shard 0 moves and splits, and then its upper half splits.
    @discardableResult
    private func splitTwice() throws -> (first: Entry, second: Entry) {
        try script.move(0, epoch: 2, from: 1, to: 3)
        for key in ["{b}1", "{c}1"] { put(key, 0, epoch: 2, in: 3) }
        let first = script.split(0, 0..<8192, into: 2, epoch: 3, in: 3)
        put("{c}refused", 0, epoch: 2, in: 3)
        put("{c}2", 2, epoch: 3, in: 3)
        script.split(0, 0..<8192, into: 2, epoch: 3, in: 3)
        let second = script.split(2, 4096..<8192, into: 3, epoch: 4, in: 3)
        put("{c}3", 3, epoch: 4, in: 3)
        put("{b}2", 0, epoch: 3, in: 3)
        try script.save()
        return (first, second)
    }

    private static let afterTwoSplits = [["{b}1", "{b}2"], [], [], ["{c}1", "{c}2", "{c}3"]]

    @Test func `a restore has the shards of its time`() throws {
        let (first, second) = try splitTwice()
        #expect(try script.folder.verify() == [] && script.folder.logIndex()?.format == 4)
        #expect(try restore(until: nil) == [[], []])
        #expect(try restore(until: .time(first.time - 1)) == [["{b}1", "{c}1"], []])
        #expect(try script.saved.marks(in: "/new1").allSatisfy { $0.slots == nil })
        #expect(try restore(until: .time(first.time)) == [["{b}1"], [], ["{c}1"]])
        #expect(try restore(until: .time(second.time - 1)) == [["{b}1"], [], ["{c}1", "{c}2"]])
        #expect(try restore(until: .committed) == Self.afterTwoSplits)
        let state = try controllerState()
        #expect(state.featureLevel == 14 && state.shardMap?.ranges == ShardRanges(initialCount: 2, cuts: [4096, 6144]))
    }

    @Test func `the lost log of an upper half is named`() throws {
        script.split(0, 0..<8192, into: 2, epoch: 2, in: 1)
        try script.move(2, epoch: 3, from: 1, to: 3)
        try script.save(without: [3])
        #expect(try script.folder.logObstacle()?.hasPrefix("shard 2 left group 1") == true)
    }

    @Test func `without another group's earlier split, a shard and its decision get a lower number`() throws {
        // Group 3, whose clock is ahead, splits shard 1. Then group 1 splits shard 0, and decides a write to shard 3.
        try script.move(1, epoch: 5, from: 2, to: 3)
        script.leadsMs[3] = 100_000
        script.split(1, 8192..<16384, into: 2, epoch: 6, in: 3)
        script.split(0, 0..<8192, into: 3, epoch: 2, in: 1)
        put("{c}1", 3, epoch: 2, in: 1)
        let decision = decide("{c}2", 3, after: lock("{c}2", 3, epoch: 2, in: 1))
        try script.save()
        #expect(try restore(until: .time(decision.time)) == [[], [], ["{c}1"]])
        #expect(try controllerState().shardMap?.ranges.cuts == [4096])
        #expect(try script.saved.marks(in: "/new1").map { $0.flags.contains(.locked) } == [false, false, true])
        let decided = try read("1/0-1-1", script.saved) { tablet in
            try (0...3).filter { try tablet.get(RoundRows.decision(for: ShardID($0))) != nil }
        }
        #expect(decided == [2])
        #expect(try restore(until: .committed) == [[], [], [], ["{c}1"]])
    }

    private func decide(_ key: String, _ shard: UInt32, after lock: Entry) -> Entry {
        var writes = WriteSet(time: lock.time, revision: 100, secret: 1)
        writes.requests.append(lengthPrefixed: batch(setting: key).bytes)
        script.step(0, .resolve(ShardID(0)), 0, epoch: 2, in: 1)
        let share = RoundCommand.Share(shard: ShardID(shard), group: GroupID(1), index: lock.index, writes: writes)
        return script.step(1, .decide([share]), 0, epoch: 2, in: 1)
    }

    @Test func `a split that a locked shard ignored loses no write`() throws {
        lock("{d}", 1, epoch: 4, in: 2)
        let ignored = script.split(1, 8192..<16384, into: 2, epoch: 5, in: 2)
        script.step(1, .finish(nil), 1, epoch: 4, in: 2)
        let write = put("{a}1", 1, epoch: 4, in: 2)
        script.split(1, 8192..<16384, into: 2, epoch: 5, in: 2)
        put("{a}2", 2, epoch: 5, in: 2)
        try script.save()
        #expect(try restore(until: .committed) == [[], [], ["{a}1", "{a}2"]])
        #expect(try restore(until: .time(write.time)) == [[], [], ["{a}1"]])
        let refusal = #expect(throws: BackupError.self) { try restore(until: .time(ignored.time)) }
        #expect(refusal?.description.contains("slightly earlier or later") == true)
    }

    @Test func `an export has each key of a tail's split once, with the decided writes`() throws {
        var manifest = try script.folder.manifest()
        for key in ["{b}1", "{c}1"] { put(key, 0, epoch: 1, in: 1) }
        script.split(0, 0..<8192, into: 2, epoch: 2, in: 1)
        let last = decide("{c}2", 2, after: lock("{c}2", 2, epoch: 2, in: 1))
        manifest.groups[0].tail = .init(index: last.index, term: last.term)
        try script.saved.disk.replace(SavedBackup.path + "/manifest.json", with: manifest.encoded())
        try script.save()
        var keys: [[String]] = []
        let reader = try BackupReader(script.saved.environment, from: LocalBackup(script.folder), scratch: "/scratch")
        try reader.forEachShard(for: nil) { keys.append(try taggedKeys(in: $0.tablet)) }
        // Both halves in group 1 come before shard 1 in group 2.
        #expect(keys == [["{b}1"], ["{c}1", "{c}2"], []])
    }

    @Test func `after a crash, the next run gives the same halves`() throws {
        try splitTwice()
        script.saved.disk.crash(.loseAll)
        let model = script.saved.copy(seed: 0)
        _ = try model.restore(until: .committed)
        let (steps, marks) = (model.disk.operationCount, try model.marks(in: "/new1"))
        for step in stride(from: 1, to: steps - 20, by: 17) {
            let saved = script.saved.copy(seed: UInt64(step))
            saved.disk.faults.crashAt = step
            #expect(throws: BackupError.self) { try saved.restore(until: .committed) }
            saved.disk.crash(.random)
            _ = try saved.restore(until: .committed)
            #expect(try saved.marks(in: "/new1") == marks && keys(saved) == Self.afterTwoSplits, "step \(step)")
        }
    }
}
