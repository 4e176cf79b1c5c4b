import KVBase
import KVEnvironment
import KVInspection
import KVRaft
import KVReplication
import KVRequests
import KVRestore
import KVShard
import KVSimulation
import KVStorage

@testable import KVBackup

/// A backup on a simulated disk, with the log entries that follow it.
struct SavedBackup {
    static let repository = "/backups"
    static let path = "/backups/first"
    static let cluster = ClusterID(high: 1, low: 2)
    static let shards: UInt32 = 2
    /// The index of the last entry that the backup covers.
    ///
    /// The saved log continues from here to the index in `last`.
    static let index: LogIndex = 10
    static let last: LogIndex = 16

    private(set) var disk: SimulatedFileSystem
    /// Shared by all tablets, so that no two tables draw the same uid.
    let randomness: SeededRandomness
    /// Whether the second shard has moved to a group of its own.
    private let hasMoved: Bool
    /// Whether the second shard has moved away and back.
    private let hasReturned: Bool

    var environment: ToolEnvironment {
        ToolEnvironment(
            fileSystem: disk,
            clock: SimulatedClock(SimulatedWorld(seed: 1)),
            randomness: randomness
        )
    }

    /// The second group's log indexes exceed the first group's by this amount.
    private static let ahead: LogIndex = 7

    /// Creates an entry that sets the key `k<number>` in shard `number % shards`.
    ///
    /// The entry's time is `number * 1_000`. Its index is `number` in the first group, and `number + ahead` in the
    /// second.
    static func entry(_ number: LogIndex, epoch: Epoch = Epoch(1), group: UInt32 = 1) -> Entry {
        let shard = ShardID(UInt32(number) % shards)
        var batch = RequestBatch()
        let (key, value) = (Array("k\(number)".utf8), Array("value \(number)".utf8))
        key.withUnsafeBytes { key in value.withUnsafeBytes { value in batch.put(key, value, tag: 0) } }
        var builder = EntryBuilder()
        builder.append(batch.items[0], of: batch, shard: shard, epoch: epoch)
        return commands(builder.payload, number, group)
    }

    /// An entry that freezes the second shard for a move.
    static func freeze(_ index: LogIndex) -> Entry {
        var builder = EntryBuilder()
        builder.append(.freeze, shard: ShardID(1), epoch: Epoch(2))
        return commands(builder.payload, index, 1)
    }

    private static func commands(_ payload: [UInt8], _ number: LogIndex, _ group: UInt32) -> Entry {
        let time = number * 1_000
        return Entry(
            index: group == 1 ? number : number + ahead,
            term: 3,
            kind: .commands,
            time: time,
            checksum: Entry.checksum(group: GroupID(group), kind: .commands, time: time, payload: payload),
            payload: payload
        )
    }

    /// Creates a tablet and applies the entries through `last`, as a node would.
    static func makeTablet(
        _ environment: ToolEnvironment,
        _ directory: String,
        _ shard: UInt32,
        through last: LogIndex,
        epoch: Epoch = Epoch(1)
    )
        throws -> TabletMark
    {
        var mark = TabletMark()
        mark.epoch = Epoch(1)
        let offline = try OfflineTablet(environment, directory: directory, mark: mark, creates: true)
        let replay = TabletReplay(offline.tablet, shard: ShardID(shard), epoch: Epoch(1)) { offline.pool.runAll() }
        for index in 1...last { try replay.apply(entry(index)) }
        var reached = replay.mark
        if epoch > reached.epoch {
            // The shard has since moved to a new epoch.
            reached.epoch = epoch
            try offline.tablet.write(WriteBatch(), mark: reached)
        }
        try offline.finish()
        return reached
    }

    init(seed: UInt64 = 1, hasLog: Bool = true, hasMoved: Bool = false, hasReturned: Bool = false) throws {
        self.hasMoved = hasMoved
        self.hasReturned = hasReturned
        disk = SimulatedFileSystem(seed: seed)
        randomness = SeededRandomness(seed: seed &+ 5)
        try save("first", base: nil, node: "/node")
        if hasLog { try addLog(Self.index + 1...Self.last) }
        disk.crash(.loseAll)
    }

    /// The same backup on a disk of its own.
    func copy(seed: UInt64) -> SavedBackup {
        var copy = self
        copy.disk = disk.copy(seed: seed)
        copy.disk.resetCounters()
        return copy
    }

    @discardableResult
    func save(_ name: String, base: (name: String, manifest: BackupManifest)?, node: String) throws -> BackupManifest {
        try disk.createDirectory(node)
        let writer = try BackupWriter(disk, repository: Self.repository, name: name, base: base)
        var tablets: [BackupManifest.Tablet] = []
        for shard in 0..<Self.shards {
            let group: UInt32 = hasMoved && shard == 1 ? 2 : 1
            let epoch: UInt64 = (hasMoved || hasReturned) && shard == 1 ? 4 : 1
            let directory = "\(node)/\(shard)"
            let mark =
                disk.exists(directory)
                ? TabletInspection.verify(disk, directory).mark
                : try Self.makeTablet(environment, directory, shard, through: Self.index, epoch: Epoch(epoch))
            try writer.begin(group: group, shard: shard)
            var files: [BackupManifest.File] = []
            for file in try disk.list(directory) {
                let size = try disk.size(directory + "/" + file)
                let place = "\(shard)-1-\(shard + 1)"
                if let known = writer.reuse(group: group, shard: shard, directory: place, name: file, size: size) {
                    files.append(known)
                    continue
                }
                let incoming = try writer.incoming(group: group, shard: shard, name: file)
                try incoming.add(try disk.readAll(directory + "/" + file))
                files.append(try incoming.end(file))
            }
            tablets.append(
                BackupManifest.Tablet(
                    shard: shard,
                    epoch: epoch,
                    directory: "\(shard)-1-\(shard + 1)",
                    appliedIndex: mark.appliedIndex,
                    revision: mark.revision,
                    loggedTimeMs: mark.loggedTime,
                    chainedHash: hexadecimal(mark.chainedHash),
                    files: files
                )
            )
        }
        let manifest = BackupManifest(
            cluster: Self.cluster.description,
            node: "1",
            incarnation: "00000000000000aa",
            shardCount: Int(Self.shards),
            fenced: false,
            createdAtMs: 1,
            base: base?.name,
            groups: hasMoved
                ? [
                    .init(group: 1, index: Self.index, term: 3, tablets: [tablets[0]]),
                    .init(group: 2, index: Self.index + Self.ahead, term: 5, tablets: [tablets[1]]),
                ] : [.init(group: 1, index: Self.index, term: 3, tablets: tablets)]
        )
        _ = try writer.finish(manifest)
        return manifest
    }

    /// Appends the entries numbered by `range` to a group's log.
    ///
    /// If the argument `freeze` is given, the entry with that number is a command that freezes a shard for a move.
    func addLog(_ range: ClosedRange<LogIndex>, freeze: LogIndex? = nil, group: UInt32 = 1) throws {
        let entries = range.map { number in
            let epoch = Epoch((hasReturned || group == 2) && number % 2 == 1 ? 4 : 1)
            return number == freeze ? Self.freeze(number) : Self.entry(number, epoch: epoch, group: group)
        }
        let start = group == 1 ? Self.index : Self.index + Self.ahead
        try log(of: group).append(from: entries[0].index, behind: start, [Self.page(entries, group)])
    }

    /// A group's saved log after the backup.
    func log(of group: UInt32) -> RetainedLog { RetainedLog(BackupFolder(disk, Self.path), group) }

    /// Encodes entries as the log page that a node sends for a backup.
    static func page(_ entries: [Entry], _ group: UInt32 = 1) -> [UInt8] {
        var bytes: [UInt8] = []
        bytes.append(littleEndian: group)
        bytes.append(littleEndian: entries[0].index)
        bytes.append(littleEndian: UInt32(entries.count))
        for entry in entries {
            bytes.append(littleEndian: entry.term)
            bytes.append(entry.kind.rawValue)
            bytes.append(littleEndian: entry.time)
            bytes.append(littleEndian: entry.checksum)
            bytes.append(littleEndian: UInt32(entry.payload.count))
            bytes.append(contentsOf: entry.payload)
        }
        return bytes
    }

    static let plan = RestorePlan(
        cluster: ClusterID(high: 7, low: 8),
        members: [
            NodeID(1): .init(peer: "a:1", directory: "/new1"), NodeID(2): .init(peer: "b:1", directory: "/new2"),
        ],
        versionsFrom: 1_766_000_000_000_000
    )

    func restore(
        _ node: UInt64 = 1,
        until end: WALReplay.ReplayEnd? = nil,
        plan: RestorePlan = Self.plan
    ) throws -> BackupRestore.Outcome {
        try BackupRestore(environment, from: Self.path).restore(NodeID(node), of: plan, until: end)
    }

    /// The marks of the tablets that a restored directory holds.
    func marks(in directory: String) throws -> [TabletMark] {
        let groups = directory + "/groups/1"
        return try disk.list(groups).filter { $0.contains("-") }.sorted().map {
            TabletInspection.verify(disk, groups + "/" + $0).mark
        }
    }

    /// The keys in a restored directory, read as a node would; nil if it is not a data directory.
    func keys(in directory: String) throws -> Set<String>? {
        guard let identity = try IdentityStore.stored(in: directory, disk) else { return nil }
        precondition(identity.isFormed)
        let report = GroupManifestInspection.read(disk, directory + "/groups/1")
        guard report.findings.isEmpty, let state = report.state else { return Set(report.findings.map { "\($0)" }) }
        var found: Set<String> = []
        for name in state.tablets {
            let path = directory + "/groups/1/" + name.directory
            let findings = TabletInspection.verify(disk, path).findings
            guard findings.isEmpty else { return Set(findings.map { "\($0)" }) }
            let offline = try OfflineTablet(environment, directory: path, mark: TabletMark(), creates: false)
            for index in 1...Self.last {
                let key = [TabletRows.userPrefix] + Array("k\(index)".utf8)
                if try offline.tablet.get(key) != nil { found.insert("k\(index)") }
            }
            offline.tablet.close()
            offline.pool.runAll()
        }
        return found
    }

    static func keys(through last: LogIndex) -> Set<String> { Set((1...last).map { "k\($0)" }) }
}
