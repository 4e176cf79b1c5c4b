import ArgumentParser

/// The workloads of `kvbench engine`, named like their db_bench equivalents if they have any.
enum Workload: String, CaseIterable, ExpressibleByArgument {
    /// Writes keys in ascending order into an empty tablet.
    case fillseq
    /// Writes random keys, which may repeat, into an empty tablet.
    case fillrandom
    /// Like `fillrandom`, but into the existing tablet.
    case overwrite
    /// Like `fillrandom`, but syncs after each put and uses only a thousandth of the key range.
    case fillsync
    /// Reads of keys drawn at random.
    case readrandom
    /// Reads of absent keys, which are one byte longer than the stored ones.
    case readmissing
    /// Scans forwards from the first key.
    case readseq
    /// Scans backwards from the last key.
    case readreverse
    /// Seeks to random keys, with a new iterator each time.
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
    /// Inserts keys into a memtable in ascending order, which only appends to its arena.
    case memtableappend
    /// Inserts random keys into a memtable that already holds 200,000 keys.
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

    /// Whether this workload advances db_bench's thread counter, from which later workloads derive their seeds.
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
