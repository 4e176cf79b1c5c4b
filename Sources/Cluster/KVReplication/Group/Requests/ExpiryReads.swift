import KVBase
import KVShard

/// Holds reads of keys that have expired according to the leader's clock, but not according to the logged time.
///
/// The reads wait until a log entry records the current time. Otherwise, a later leader could return a key that was
/// already reported as absent.
struct ExpiryReads {
    private var reads: [HeldRequest] = []
    /// The index of the entry that logs the time, once it is proposed.
    private var timeIndex: LogIndex?
    /// How many reads were waiting when the entry at `timeIndex` was proposed.
    ///
    /// Reads that arrived later may need a newer timestamp.
    private var coveredCount = 0

    var count: Int { reads.count }
    var isEmpty: Bool { reads.isEmpty }

    mutating func append(_ read: HeldRequest) { reads.append(read) }

    /// An entry that advances the logged time in the shards being read; nil if such an entry is already in flight.
    var entryToPropose: [UInt8]? {
        guard timeIndex == nil else { return nil }
        var entry = EntryBuilder()
        for read in reads { entry.appendAdvanceTime(shard: read.shard, epoch: read.epoch) }
        return entry.take()
    }

    mutating func timeProposed(at index: LogIndex) { (timeIndex, coveredCount) = (index, reads.count) }

    func isTimeLogged(applied: LogIndex) -> Bool { timeIndex.map { applied >= $0 } ?? false }

    /// Removes and returns the reads that were already waiting when the leader proposed the entry that advances the
    /// logged time.
    ///
    /// Reads that arrived later must wait for another such entry.
    mutating func takeCovered() -> [HeldRequest] {
        let covered = Array(reads.prefix(coveredCount))
        reads.removeFirst(coveredCount)
        (timeIndex, coveredCount) = (nil, 0)
        return covered
    }

    mutating func takeAll() -> [HeldRequest] {
        defer { self = ExpiryReads() }
        return reads
    }

    /// Takes the reads whose deadline has passed.
    mutating func takeLate(at now: UInt64) -> [HeldRequest] {
        let late = reads.filter { $0.origin.deadline <= now }
        guard !late.isEmpty else { return [] }
        coveredCount = reads.prefix(coveredCount).count { $0.origin.deadline > now }
        reads.removeAll { $0.origin.deadline <= now }
        return late
    }
}
