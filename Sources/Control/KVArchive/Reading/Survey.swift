import KVAdminModel
import KVBase
import KVObjectStore

/// Everything that the listings and the backups' records tell about a destination.
///
/// It downloads no table and no log, and its memory does not grow with the log.
struct Survey: Sendable {
    static let problemsMax = 20

    private(set) var timeline = Timeline()
    private(set) var tables = TableInventory()
    private(set) var flaws: ObjectFlaws
    private(set) var cluster: String?
    /// If there is a fork, the survey leaves out the backups and rounds after it.
    private(set) var fork: Fork?
    /// The node that supplied each group of the newest readable backup.
    private(set) var sources: [UInt32: String] = [:]
    private(set) var storedBytes: UInt64 = 0
    private(set) var objectCount = 0
    /// The first few missing and damaged objects.
    private(set) var problems: [String] = []

    /// Surveys a destination, and its log through the round `last` if that is given.
    init(_ store: any ObjectStore, through last: Stamp? = nil, flaws given: ObjectFlaws) async throws {
        let notes = try await store.listAll(prefix: ArchiveFormat.damagedPrefix)
        flaws = given
        for note in notes { flaws.known[String(note.name.dropFirst(ArchiveFormat.damagedPrefix.count))] = .damaged }
        fork = try await Fork.read(from: store)
        note(fork?.problem)
        let (head, trusted) = ([last, fork?.lastRound].compactMap { $0 }.min(), fork?.lastRound)
        // Backups are listed before their files, because they are written after them.
        let names = try await store.listAll(prefix: ArchiveFormat.backupsPrefix).compactMap { ArchiveName($0.name) }
            .filter { $0.stamp <= trusted ?? $0.stamp }
        try await listTables(store)
        tables.newestBackup = names.last?.stamp
        var backups: [Timeline.Backup] = []
        for name in names { backups.append(try await describe(name, in: store)) }
        var tracer = ChainTracer(backups)
        try await store.forEachRound(from: nil, through: head, flaws: flaws) { round in
            count(round.bytes, objects: round.objects.count + 1)
            note(tracer.add(round))
        }
        timeline = tracer.finish(at: head)
        guard fork != nil else { return }
        timeline.close()
        timeline.gap = "a copy of the cluster has written here too"
    }

    private mutating func listTables(_ store: any ObjectStore) async throws {
        try await store.forEachPage(prefix: ArchiveFormat.tablesPrefix) { objects in
            for entry in try await flaws.entries(of: objects, in: store) {
                count(entry.object.size)
                tables.add(entry.name, flaw: entry.flaw, isArchived: entry.object.isArchived)
            }
            return true
        }
    }

    private mutating func describe(_ name: ArchiveName, in store: any ObjectStore) async throws -> Timeline.Backup {
        count(name.size)
        var backup = Timeline.Backup(name: name)
        guard let record: BackupRecord = try await store.document(name) else {
            backup.problem = (try await store.flaw(of: name) ?? .damaged).text(of: name)
            note(backup.problem)
            return backup
        }
        (backup.cause, backup.base, backup.fromMs) = (record.cause, record.base, record.fromMs)
        for (_, file) in record.files.ordered(by: { $0.key < $1.key }) {
            backup.bytes &+= file.size
            if file.stamp == name.stamp { backup.uploadedBytes &+= file.size }
            let problem = tables.use(file, by: name.stamp)
            backup.problem = backup.problem ?? problem
            note(problem)
        }
        (cluster, sources) = (record.snapshots.first?.cluster, [:])
        for held in record.snapshots {
            for group in held.groups { sources[group.group] = held.node }
        }
        return backup
    }

    private mutating func count(_ bytes: UInt64, objects: Int = 1) {
        (storedBytes, objectCount) = (storedBytes &+ bytes, objectCount + objects)
    }

    private mutating func note(_ problem: String?) {
        if let problem, problems.count < Self.problemsMax, !problems.contains(problem) { problems.append(problem) }
    }
}
