import KVBase
import KVInspection
import KVReplication
import KVRequests
import KVShard
import KVSimulation
import KVStorage

@testable import KVBackup
@testable import KVRestore

/// Writes the logs of several groups after a backup, with one entry every ten seconds.
final class LogScript {
    let saved: SavedBackup
    /// The time of the last entry.
    private(set) var timeMs: UInt64 = 10_000
    /// How far each group's clock is ahead.
    var leadsMs: [UInt32: UInt64] = [:]
    private(set) var logs: [UInt32: [Entry]] = [:]
    private var lastIndexes: [UInt32: LogIndex]
    /// The keys that each shard got after the backup.
    private var written: [UInt32: [LogIndex]] = [:]

    var folder: BackupFolder { BackupFolder(saved.disk, SavedBackup.path) }

    /// With `hasMoved`, group 2 has shard 1 under epoch 4; otherwise group 1 has both shards.
    init(hasMoved: Bool = false, seed: UInt64 = 1) throws {
        saved = try SavedBackup(seed: seed, hasLog: false, hasMoved: hasMoved)
        let groups = try BackupFolder(saved.disk, SavedBackup.path).manifest().groups
        lastIndexes = Dictionary(uniqueKeysWithValues: groups.map { ($0.group, $0.index) })
    }

    @discardableResult
    func append(_ payload: [UInt8], in group: UInt32, term: Term = 5, at given: UInt64? = nil) -> Entry {
        timeMs += 10_000
        lastIndexes[group, default: 0] += 1
        let time = given ?? timeMs + leadsMs[group, default: 0]
        let checksum = Entry.checksum(group: GroupID(group), kind: .commands, time: time, payload: payload)
        let index = lastIndexes[group, default: 0]
        let entry = Entry(index: index, term: term, kind: .commands, time: time, checksum: checksum, payload: payload)
        logs[group, default: []].append(entry)
        return entry
    }

    /// Sets `k<number>` in shard `number % 2`.
    @discardableResult
    func put(_ number: LogIndex, epoch: UInt64, in group: UInt32, isServed: Bool = true) -> Entry {
        if isServed { written[UInt32(number % 2), default: []].append(number) }
        return append(SavedBackup.entry(number, epoch: Epoch(epoch)).payload, in: group)
    }

    @discardableResult
    func order(_ order: ShardOrder, _ shard: UInt32, epoch: UInt64, in group: UInt32) -> Entry {
        var builder = EntryBuilder()
        builder.append(order, shard: ShardID(shard), epoch: Epoch(epoch))
        return append(builder.payload, in: group)
    }

    /// Logs *adopt* with the revision and hash of a shard that got the same writes without ever moving.
    @discardableResult
    func adopt(_ shard: UInt32, epoch: UInt64, from source: UInt32, in group: UInt32) throws -> Entry {
        let path = "/reference-\(timeMs)"
        _ = try SavedBackup.makeTablet(saved.environment, path, shard, through: SavedBackup.index)
        let offline = try OfflineTablet(saved.environment, directory: path, mark: TabletMark(), creates: false)
        let replay = TabletReplay(offline.tablet, shard: ShardID(shard), epoch: Epoch(1)) { offline.pool.runAll() }
        for number in written[shard, default: []] { try replay.apply(SavedBackup.entry(number)) }
        try offline.finish()
        let step = ShardOrder.adopt(
            from: GroupID(source),
            revision: replay.mark.revision,
            chainedHash: replay.mark.chainedHash
        )
        return order(step, shard, epoch: epoch, in: group)
    }

    @discardableResult
    func split(_ shard: UInt32, _ slots: Range<Int>, into upper: UInt32, epoch: UInt64, in group: UInt32) -> Entry {
        let cut = slots.lowerBound + slots.count / 2
        guard let split = ShardSplit(ShardID(shard), slots, at: cut, upper: ShardID(upper)) else {
            preconditionFailure("\(slots) cannot be split")
        }
        return order(.split(split, isRepeat: false), shard, epoch: epoch, in: group)
    }

    func move(_ shard: UInt32, epoch: UInt64, from source: UInt32, to target: UInt32) throws {
        order(.freeze, shard, epoch: epoch, in: source)
        try adopt(shard, epoch: epoch, from: source, in: target)
        order(.release(to: GroupID(target)), shard, epoch: epoch, in: source)
    }

    @discardableResult
    func step(_ round: UInt64, _ step: RoundCommand.Step, _ shard: UInt32, epoch: UInt64, in group: UInt32) -> Entry {
        let batch = RoundCommand(RoundID(generation: 1, counter: round), step).batch(in: .ofCoordinator)
        var builder = EntryBuilder()
        builder.append(batch.items[0], of: batch, shard: ShardID(shard), epoch: Epoch(epoch))
        return append(builder.payload, in: group)
    }

    /// Saves the new entries as a run of `kvctl snapshot log` that believes that it has seen every group.
    func save(without lost: Set<UInt32> = []) throws {
        for group in lastIndexes.keys.sorted() where !lost.contains(group) {
            if let entries = logs[group], let first = entries.first?.index {
                try saved.log(of: group).append(from: first, behind: first - 1, [SavedBackup.page(entries, group)])
            }
            try saved.log(of: group).reaches(timeMs + 5_000)
        }
        logs = [:]
        try folder.noteLogsComplete(at: timeMs + 5_000)
    }

    /// Restores member 1 afresh, and returns the numbers of its keys that are newer than the backup.
    func restoredKeys(until end: WALReplay.ReplayEnd?) throws -> [LogIndex] {
        try saved.disk.removeTree("/new1")
        _ = try saved.restore(until: end)
        let keys = try saved.keys(in: "/new1") ?? []
        guard keys.isSuperset(of: SavedBackup.keys(through: SavedBackup.index)) else { return [0] }
        return (SavedBackup.index + 1...SavedBackup.last).filter { keys.contains("k\($0)") }
    }

    /// The last index that a restore takes from a group's log.
    func cut(of group: UInt32, at end: WALReplay.ReplayEnd) throws -> LogIndex? {
        try RestorePoint(folder, folder.manifest(), at: end).indexes[group]
    }
}
