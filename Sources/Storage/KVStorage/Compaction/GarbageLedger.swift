import KVBase

/// Tracks a tablet's garbage, and decides when the garbage justifies a compaction.
///
/// Simply counting deletions would miss two cases. First, a few deletions can free most of a table's bytes; a *survey*
/// detects this by sampling the table's rows. Second, deletions that free little space can still slow down scans; a
/// *purge* compacts these deletions at a lower threshold.
struct GarbageLedger: Sendable {
    struct Table: Sendable {
        /// Nil if they were not kept, to save memory.
        var samples: [RowSample]?
        /// The tablet's sequence number when this table was last surveyed.
        var sequence: UInt64
        /// Whether the writes up to `sequence` made so much of the table obsolete that it should be rewritten.
        var isWasteful = false
    }

    /// The maximum number of tables that are sampled for garbage at a time.
    private static let tablesMax = 16
    /// The samples of at most this many tables stay in memory.
    private static let sampledTablesMax = 128
    /// The minimum number of deletions for a purge; fewer do not slow down scans noticeably.
    private static let deletionsMin: UInt64 = 512
    /// A purge starts at the latest when scans have skipped this many tombstones.
    ///
    /// If the tablet has fewer entries than this, its entry count is the threshold instead. A larger tablet needs no
    /// higher threshold, because a purge rarely affects more entries than this. The purge then costs only about as much
    /// as scanning those entries a few times.
    private static let purgedEntriesMax: UInt64 = 4 << 20

    /// The sampling results for each table, keyed by table number.
    var tables: [UInt64: Table] = [:]
    /// The tables from this number on were written since the tablet was opened.
    var firstNewNumber: UInt64 = 0
    var nextSurveyNanoseconds: UInt64 = 0
    /// The running purge removes tombstones up to this sequence number; nil if no purge is running.
    var purgeSequence: UInt64?
    private var nextCountNanoseconds: UInt64 = 0
    private var lastDeletions: UInt64 = 0
    private var skipped: UInt64 = 0

    /// The sequence number up to which writes must be flushed before the garbage can be dropped.
    var neededSequence: UInt64 {
        tables.values.reduce(purgeSequence ?? 0) { $1.isWasteful ? max($0, $1.sequence) : $0 }
    }

    // MARK: Bytes

    /// Selects the tables to sample for garbage, least recently sampled first.
    ///
    /// A table is skipped if the tablet has had no writes since that table was last sampled.
    func tablesToSurvey(_ version: Version, sequence: UInt64, bytesMin: UInt64) -> [SSTableFile] {
        func surveyed(_ file: SSTableFile) -> UInt64 { tables[file.metadata.number]?.sequence ?? 0 }
        let due = version.allTables.map(\.file).filter {
            $0.metadata.weight >= bytesMin && surveyed($0) < sequence && tables[$0.metadata.number]?.isWasteful != true
        }
        // For a table that was never sampled, use the sequence number of its newest row.
        func waiting(_ file: SSTableFile) -> UInt64 { max(surveyed(file), file.metadata.sequenceMax) }
        return Array(due.ordered { waiting($0) < waiting($1) }.prefix(Self.tablesMax))
    }

    /// Estimates a table's garbage from the current sizes of its sampled rows; a deleted row has size 0.
    ///
    /// A row that was replaced by one of similar size does not count, because such writes trigger compactions anyway.
    static func judge(
        _ samples: [RowSample],
        sizesNow: [Int],
        tableBytes: UInt64,
        bytesMin: UInt64,
        sequence: UInt64
    ) -> Table {
        let live = zip(samples, sizesNow).filter { $1 > $0.size / 8 }.map(\.0)
        let garbage = tableBytes * UInt64(samples.count - live.count) / UInt64(RowSample.countPerTable)
        let isWasteful = garbage >= max(1, bytesMin, tableBytes / 4)
        // If the table is going to be rewritten, keep only the samples of live rows. Otherwise, the same dead rows
        // would trigger the rewrite again if it is abandoned.
        return Table(samples: isWasteful ? live : samples, sequence: sequence, isWasteful: isWasteful)
    }

    /// Records a table's survey.
    mutating func record(_ verdict: Table, of number: UInt64) {
        var verdict = verdict
        if !verdict.isWasteful, tables[number]?.samples == nil,
            tables.values.count(where: { $0.samples != nil }) >= Self.sampledTablesMax
        {
            verdict.samples = nil
        }
        tables[number] = verdict
    }

    /// Plans to rewrite a table that contains much garbage.
    ///
    /// All writes up to `settledSequence` must be flushed and visible to every snapshot.
    func planRewrite(_ version: Version, settledSequence: UInt64) -> CompactionPlan? {
        let due = tables.filter { $0.value.isWasteful && $0.value.sequence <= settledSequence }
        guard !due.isEmpty, let (level, file) = version.allTables.first(where: { due[$0.file.metadata.number] != nil })
        else { return nil }
        var plan = CompactionPlan(inPlace: file, level: level)
        plan.shadowing = version.tables(above: file)
        return plan
    }

    // MARK: Deletions

    /// Returns true if it is time to call the `count` method again, and in that case starts a new interval.
    mutating func beginCount(now: UInt64, interval: UInt64) -> Bool {
        guard now >= nextCountNanoseconds else { return false }
        nextCountNanoseconds = now + interval
        return true
    }

    /// Brings the next survey forward by `nanosecondsEach` for each deletion that is new since the last count.
    mutating func hastenSurvey(deletions: UInt64, nanosecondsEach: UInt64) {
        let (earned, isHuge) = (deletions - min(deletions, lastDeletions)).multipliedReportingOverflow(
            by: nanosecondsEach
        )
        nextSurveyNanoseconds -= isHuge ? nextSurveyNanoseconds : min(nextSurveyNanoseconds, earned)
    }

    /// Starts a purge after a burst of deletions has ended, or after scans have had to skip many deletions.
    mutating func count(deletions: UInt64, entries: UInt64, newlySkipped: UInt64, sequence: UInt64) {
        defer { lastDeletions = deletions }
        guard deletions >= Self.deletionsMin, purgeSequence == nil else {
            skipped = 0
            return
        }
        skipped += newlySkipped
        let hasEnded = deletions <= lastDeletions + lastDeletions / 64
        let isWave = deletions * (CompactionPicker.purgeShare / 2) >= entries
        if (isWave && hasEnded) || skipped >= min(entries, Self.purgedEntriesMax) {
            (purgeSequence, skipped) = (sequence, 0)
        }
    }
}
