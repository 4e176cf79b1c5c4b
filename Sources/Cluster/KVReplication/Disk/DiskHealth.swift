/// Decides whether a node's disks hang or fail; see "Failing disks" in docs/design/core.md.
///
/// It judges file operations, not the latency of requests, so that a busy node does not count as broken.
package struct DiskHealth {
    /// The state of the disks at one moment.
    ///
    /// Each optional number is nil if no such operation is open, and changes whenever the disk makes progress.
    struct Sample {
        var read: UInt64?
        var write: UInt64?
        var logWrite: UInt64?
        var readErrorCount: UInt64 = 0
        /// Whether a tablet's last flush, compaction or manifest write has failed, other than for lack of space.
        var hasFailedJob = false
        /// Whether a replica can propose or apply nothing until its tablets are ready.
        var isAwaited = false
    }

    package enum Problem: String, Sendable {
        case logHangs = "the log's disk has stopped completing writes"
        case readsHang = "the table disk has stopped completing reads"
        case writesHang = "the table disk has stopped completing writes"
        case readsFail = "reads from the table disk fail"
        case jobsFail = "flushes or compactions fail on the table disk"
    }

    /// Measures how long a progress number has stayed the same.
    private struct Stall {
        private var progress: UInt64?
        private(set) var nanoseconds: UInt64 = 0
        /// How long a replica has waited without a break; once it reaches the limit, it stays until the stall ends.
        private var awaitedNanoseconds: UInt64 = 0

        var isSuspect: Bool { nanoseconds >= suspectNanoseconds }
        var isFailure: Bool { awaitedNanoseconds >= failureNanoseconds }

        mutating func observe(_ current: UInt64?, isAwaited: Bool, after elapsed: UInt64) {
            guard current != nil, current == progress else {
                (progress, nanoseconds, awaitedNanoseconds) = (current, 0, 0)
                return
            }
            nanoseconds += elapsed
            if !isFailure { awaitedNanoseconds = isAwaited ? awaitedNanoseconds + elapsed : 0 }
        }
    }

    /// Shorter than `failureNanoseconds`, so that a leader learns in time that its followers' disks are no better.
    private static let suspectNanoseconds: UInt64 = 1_000_000_000
    private static let failureNanoseconds: UInt64 = 2_000_000_000
    /// How long a write may hang if no replica waits for it; snapshots, backups and moves still do.
    private static let unawaitedNanosecondsMax: UInt64 = 10_000_000_000
    private static let readErrorNanoseconds: UInt64 = 5_000_000_000
    /// A longer gap between samples means that the process was paused, which says nothing about the disk.
    private static let stepNanosecondsMax: UInt64 = 250_000_000

    private var logWrite = Stall()
    private var read = Stall()
    private var write = Stall()
    private var errors = Stall()
    private var lastSample = Sample()
    private var sampledAt: UInt64 = 0
    private var readErrors: (count: UInt64, until: UInt64) = (0, 0)
    private(set) var hasReadErrors = false

    /// Why this node should not become a leader; set whenever `isAvoided` is.
    package private(set) var suspicion: Problem?
    /// Why this node is not ready.
    package private(set) var failure: Problem?
    /// Whether this node should leave leadership and reads to other nodes.
    var isAvoided: Bool { failure != nil || hasReadErrors }
    /// Whether the log has made no progress over several samples, which one long turn or a pause cannot explain.
    var isLogStalled: Bool { logWrite.nanoseconds >= 2 * Self.stepNanosecondsMax }

    mutating func observe(_ sample: Sample, at now: UInt64) {
        let elapsed = min(now - sampledAt, Self.stepNanosecondsMax)
        (lastSample, sampledAt) = (sample, now)
        if sample.readErrorCount != readErrors.count {
            readErrors = (sample.readErrorCount, now + Self.readErrorNanoseconds)
        }
        hasReadErrors = now < readErrors.until
        logWrite.observe(sample.logWrite, isAwaited: true, after: elapsed)
        read.observe(sample.read, isAwaited: true, after: elapsed)
        write.observe(sample.write, isAwaited: sample.isAwaited, after: elapsed)
        errors.observe(sample.hasFailedJob || hasReadErrors ? 0 : nil, isAwaited: sample.isAwaited, after: elapsed)
        failure = problem { $0.isFailure } ?? (write.nanoseconds >= Self.unawaitedNanosecondsMax ? .writesHang : nil)
        suspicion = failure ?? problem { $0.isSuspect } ?? (hasReadErrors ? .readsFail : nil)
    }

    /// Repeats the last sample with a newer count of read errors.
    mutating func observe(readErrorCount: UInt64, at now: UInt64) {
        var sample = lastSample
        sample.readErrorCount = readErrorCount
        observe(sample, at: now)
    }

    private func problem(where isBad: (Stall) -> Bool) -> Problem? {
        if isBad(logWrite) { return .logHangs }
        if isBad(read) { return .readsHang }
        if isBad(write) { return .writesHang }
        return isBad(errors) ? (hasReadErrors ? .readsFail : .jobsFail) : nil
    }
}
