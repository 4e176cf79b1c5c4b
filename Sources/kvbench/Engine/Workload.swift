import ArgumentParser

/// The workloads of `kvbench engine`; those that db_bench also has keep its names.
enum Workload: String, CaseIterable, ExpressibleByArgument {
    /// Keys in order into an empty tablet.
    case fillseq
    /// Keys drawn at random, with replacement, into an empty tablet.
    case fillrandom
    /// Like `fillrandom`, but into the existing tablet.
    case overwrite
    /// As `fillrandom` with a sync for each put, over a thousandth of the keys.
    case fillsync
    /// Reads of keys drawn at random.
    case readrandom
    /// Reads of absent keys, which are one byte longer than the stored ones.
    case readmissing
    /// One cursor from the first key on.
    case readseq
    /// One cursor from the last key back.
    case readreverse
    /// A new cursor and a seek for each key drawn at random.
    case seekrandom
    /// `readrandom` while one more thread writes.
    case readwhilewriting
    /// Compacts everything into the last level.
    case compact
    /// Flushes the memtables.
    case flush
    /// Waits until no background work is due.
    case waitforcompaction
    /// Exits immediately without closing anything, like `kill -9`.
    case crash
    /// Closes and reopens the tablet, which replays its log.
    case reopen
    /// Deletes nine of ten keys, in order.
    case deletemost
    /// Waits until the space of deleted keys is reclaimed, and reports the remaining size.
    case reclaim
    /// Measures the filters' false-positive rate, and the table lookups that they save.
    case filters
    /// Inserts into a memtable in the order of the keys: appends to its arena.
    case memtableappend
    /// Inserts of random keys into a memtable that holds 200,000.
    case memtableinsert
    /// The baseline for `memtableappend`: inserts into a Swift dictionary.
    case dictionaryinsert

    /// Whether the workload starts with an empty tablet.
    var isFresh: Bool {
        switch self {
        case .fillseq, .fillrandom, .fillsync: true
        default: false
        }
    }

    /// Whether the workload needs no tablet.
    var isMicro: Bool {
        switch self {
        case .memtableappend, .memtableinsert, .dictionaryinsert: true
        default: false
        }
    }

    /// Whether db_bench uses up thread numbers for this workload, which affects the later seeds.
    var takesThreadNumbers: Bool {
        switch self {
        case .fillseq, .fillrandom, .overwrite, .fillsync, .readrandom, .readmissing, .readseq, .readreverse,
            .seekrandom,
            .readwhilewriting, .compact:
            true
        default: false
        }
    }
}
