import KVBase
import KVRaft
import KVReplication
import KVRequests
import KVShard
import KVStorage
import Testing

@testable import KVInspection

/// Transactions across groups in the offline tools.
struct RoundDumpTests {
    private let saved: SavedBackup
    private static let tablet = "/node/0"
    /// The key's slot is 12182.
    private static let key = Array("foo".utf8)
    private static let lock = RoundCommand.Step.lock([Slot(key: key)], RowQuery())

    init() throws { saved = try SavedBackup(hasLog: false) }

    private static var writes: WriteSet {
        var (batch, writes) = (RequestBatch(), WriteSet(time: 11_000, revision: 5, secret: 1))
        key.withUnsafeBytes { key in Array("private".utf8).withUnsafeBytes { batch.put(key, $0, tag: 0) } }
        writes.requests.append(lengthPrefixed: batch.bytes)
        return writes
    }

    private static var decide: RoundCommand.Step {
        .decide([.init(shard: ShardID(0), group: GroupID(1), index: 11, writes: writes)])
    }

    /// A round with two parts, whose first part and finish are logged twice.
    private static var inParts: [RoundCommand.Step] {
        var empty = writes
        (empty.requests, empty.partCount) = ([], 2)
        let first = RoundCommand.Step.part(number: 0, Array(writes.requests[..<7]))
        return [lock, first, first, .part(number: 1, Array(writes.requests[7...])), .finish(empty), .finish(empty)]
    }

    private func entries(_ steps: [RoundCommand.Step]) -> [Entry] {
        zip((SavedBackup.index + 1)..., steps).map { index, step in
            let batch = RoundCommand(RoundID(counter: 4), step).batch(in: .ofCoordinator)
            var builder = EntryBuilder()
            builder.append(batch.items[0], of: batch, shard: ShardID(0), epoch: Epoch(1))
            return Entry(index: index, term: 3, kind: .commands, time: 11_000, checksum: 0, payload: builder.payload)
        }
    }

    private func replay(_ steps: [RoundCommand.Step]) throws {
        let offline = try OfflineTablet(saved.environment, directory: Self.tablet, mark: TabletMark(), creates: false)
        let replay = TabletReplay(offline.tablet, shard: ShardID(0), epoch: Epoch(1)) { offline.pool.runAll() }
        for entry in entries(steps) { try replay.apply(entry) }
        try offline.finish()
    }

    private func dump(showsValues: Bool) throws -> String {
        var (bytes, selection) = ([UInt8](), SSTDump.EntrySelection())
        (selection.showsValues, selection.onlyVisible) = (showsValues, true)
        let output = Output(.table) { bytes += $0 }
        _ = try SSTDump(saved.disk, output).entries([Self.tablet], selection)
        output.flush()
        return String(decoding: bytes, as: UTF8.self)
    }

    private func exportVerdict() throws -> String {
        try SSTDump(saved.disk, Output(.json) { _ in }).export([Self.tablet], saved.environment).message
    }

    @Test func `sstdump shows locks and decisions, and their values only on request`() throws {
        try replay([Self.lock, Self.decide])
        let text = try dump(showsValues: false)
        #expect(text.contains("round 0.4 holds slots 12182") && text.contains("(transaction) decision for shard 0"))
        #expect(text.contains("(transaction) closed round") && !text.contains("private"))
        #expect(try dump(showsValues: true).contains("put foo 7 bytes  private"))
        #expect(try exportVerdict().contains("has not finished in /node/0"))
    }

    @Test func `a replay applies a write set that was stored in parts`() throws {
        try replay(Self.inParts)
        let text = try dump(showsValues: true)
        #expect(text.contains("version 6  private") && text.contains("round 0.4 finished") && !text.contains("part"))
        #expect(try !exportVerdict().contains("has not finished"))
    }

    @Test func `logged steps name the keys of their writes, and hide the values`() {
        let commands = entries([Self.lock, Self.decide, .finish(Self.writes)]).flatMap {
            LoggedCommand.commands(of: $0, group: GroupID(1))
        }
        #expect(commands.map { $0.names(Self.key) } == [false, true, true])
        #expect(
            commands.map { $0.text(showsValue: false, Output(.table) { _ in }) } == [
                "shard 0 roundLock  round 0.4 slots 12182", "shard 0 roundDecide [put foo 7 bytes] round 0.4 shards 0",
                "shard 0 roundFinish [put foo 7 bytes] round 0.4",
            ]
        )
    }

    @Test(arguments: [0, 3]) func `parts are listed once, at their finish, if the log has all`(lost: Int) {
        var parted = PartedCommands()
        let found = entries(Self.inParts).dropFirst(lost).filter {
            parted.commands(of: $0, group: GroupID(1)).contains { $0.names(Self.key) }
        }
        #expect(found.map(\.index) == (lost == 0 ? [15] : []))
        #expect(parted.isIncomplete == (lost > 0))
    }

    @Test func `a damaged lock row is reported`() {
        #expect(RoundRow.lock.description(of: [1, 1, 1]).text.contains("unreadable"))
    }
}
