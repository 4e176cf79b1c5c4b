import KVBase
import KVCollections
import KVEtcd
import KVRequests
import KVStorage
import Testing

@testable import KVShard

/// Compares entries by reflection, so that a new property fails these tests until each step handles it.
@Suite struct StagedEntryTests {
    private static let inputs: Set = ["commands", "demand", "allowance"]
    private static let scratch: Set = ["rowBuffer", "tokenBuffer", "historyHeader"]

    private let applied = TabletMark(appliedIndex: 4, appliedTerm: 1, revision: 7)
    private let stamp = EntryStamp(index: 5, term: 2, time: 1_000)

    private func begun() -> StagedEntry {
        var entry = StagedEntry(ShardID(0), after: applied)
        entry.begin(stamp, after: applied)
        return entry
    }

    private func changeEverything(in entry: inout StagedEntry) throws {
        let slot = Slot(rawValue: 0)
        var batch = RequestBatch()
        batch.clear(slot, tag: 0)
        entry.commands = [EntryCommand(ordinal: 0, shard: ShardID(0), epoch: Epoch(1), offset: 0, length: 5)]
        (entry.demand, entry.allowance) = (.changes, .unlimited)
        var fetched = FetchedRows()
        fetched.rows[[1]] = [2]
        entry.deliver(fetched)
        // The request has neither a key nor fields, so nothing reads its bytes afterwards.
        entry.requests = [try batch.bytes.withUnsafeBytes { try Request($0, from: .logged) }]
        entry.known.set(.empty, to: .absent)
        (entry.isReady, entry.mark.revision) = (true, 8)
        _ = entry.write([0, 1], [2])
        (entry.arena, entry.missing, entry.missingHeads) = ([1], [[1]], [[1]])
        entry.collections.pages.set(PageKey(slot: slot, id: 1, part: .head), to: [1])
        entry.lock = ShardLock()
        let reader = ShardReader(shard: ShardID(0), store: MemoryRowStore())
        entry.etcdWriter = try EtcdWriter(StoredEtcdRows(reader, homeBytesMax: nil), slot: slot)
        entry.etcdNews = EtcdNews(state: EtcdState(), leases: [])
        entry.events.append(.set, .empty)
        entry.noteRemoval(of: .empty)
        entry.eventSources = [EventSource(ordinal: 0, bytes: 0..<1)]
        (entry.expiredCount, entry.evictedCount, entry.recordedChanges) = (1, 1, [1])
        let refusal = entry.failedAsFull()
        entry.replies = [refusal]
        (entry.rowBuffer, entry.tokenBuffer, entry.historyHeader) = ([1], [1], [1])
    }

    /// The names of the properties that are equal in both entries, or else of those that differ.
    private func properties(equal: Bool, _ a: StagedEntry, _ b: StagedEntry) -> Set<String> {
        let pairs = zip(Mirror(reflecting: a).children, Mirror(reflecting: b).children)
        return Set(pairs.compactMap { ("\($0.value)" == "\($1.value)") == equal ? $0.label : nil })
    }

    @Test func `the tests change every property that a command can change`() throws {
        var entry = begun()
        try changeEverything(in: &entry)
        #expect(properties(equal: true, entry, begun()) == ["shard", "baseRevision"])
    }

    @Test func `only inputs and scratch space outlast an entry`() throws {
        var entry = begun()
        try changeEverything(in: &entry)
        entry.forgetPayload()
        entry.end()
        entry.begin(stamp, after: applied)
        #expect(properties(equal: false, entry, begun()) == Self.inputs.union(Self.scratch))
    }

    @Test func `buffers keep their capacity for the next entry`() throws {
        var entry = begun()
        try changeEverything(in: &entry)
        entry.forgetPayload()
        entry.end()
        entry.begin(stamp, after: applied)
        #expect(entry.batch.bytes.capacity > 0 && entry.arena.capacity > 0 && entry.recordedChanges.capacity > 0)
        #expect(entry.requests.capacity > 0 && entry.replies.capacity > 0)
    }

    @Test func `a savepoint undoes all that a compound request can write`() throws {
        var entry = begun()
        let savepoint = Savepoint(of: &entry)
        try changeEverything(in: &entry)
        savepoint.restore(&entry, keepsPages: false)
        let ofAttempt: Set = ["fetched", "hasFetched", "requests", "isReady", "missing", "missingHeads"]
        let ofReplies: Set = ["arena", "replies", "faults", "eventSources"]
        let ofOtherRequests: Set = ["lock", "etcdWriter", "etcdNews", "evictedCount"]
        let kept = Self.inputs.union(Self.scratch).union(ofAttempt).union(ofReplies).union(ofOtherRequests)
        #expect(properties(equal: false, entry, begun()) == kept)
    }

    @Test func `an entry takes over the changes and replies of a worker`() throws {
        var (entry, worker, fetched) = (begun(), begun(), FetchedRows())
        try changeEverything(in: &worker)
        let expected = worker
        fetched.prepared = .success(worker.takePrepared())
        entry.deliver(fetched)
        let isAdopted = try entry.adoptPrepared()
        #expect(isAdopted)
        let onlyForStaging: Set = [
            "fetched", "requests", "known", "isReady", "stagedBytes", "records", "missing", "missingHeads",
            "etcdWriter", "evictedCount", "recordedChanges",
        ]
        #expect(properties(equal: false, entry, expected) == Self.inputs.union(Self.scratch).union(onlyForStaging))
    }
}
