import Dispatch
import FoundationEssentials
import KVPosix
import KVStandalone
import KVStorage

struct BenchmarkError: Error, CustomStringConvertible {
    let description: String

    init(_ description: String) { self.description = description }
}

/// Runs workloads one after another against a tablet.
///
/// One thread drives the session. A workload's threads use only its writers, tablet and settings.
// SENDABLE: `tablet` and `threadNumber` change only between workloads, when no workload thread runs.
final class EngineSession: @unchecked Sendable {
    let settings: EngineSettings
    /// As in db_bench, threads are numbered from 1 across all workloads, and the number is added to the seed.
    private var threadNumber: UInt64 = 0
    private let workers: ThreadWorkerPool
    /// A separate thread for flushes, as in the server; nil if there is only one background thread.
    private let flushers: ThreadWorkerPool?
    private var opened: Opened?

    private struct Opened {
        let tablet: Tablet
        let queue: CommitQueue?
    }

    private var opensSynchronized = false
    /// The process's memory before a tablet was opened.
    let residentAtStart = ProcessUsage.residentBytes
    private let turns = EngineWriter.Turns()

    init(_ settings: EngineSettings) {
        self.settings = settings
        let compactors = settings.backgroundThreads - 1
        workers = ThreadWorkerPool(name: "work", count: max(1, compactors), niceness: compactors > 0 ? 10 : 0)
        flushers = compactors > 0 ? ThreadWorkerPool(name: "flush", count: 1) : nil
    }

    func run(_ workload: Workload) throws -> WorkloadReport {
        if workload.isMicro { return try MemtableFigures.run(workload, settings) }
        if workload == .reopen { close() }
        let beforeOpen = nowNanoseconds()
        let tablet = try prepare(workload)
        ProcessUsage.restartPeak()
        let before = ProcessUsage()
        let start = workload == .reopen ? beforeOpen : nowNanoseconds()
        let stalledBefore = opened?.queue?.stalledNanoseconds ?? 0
        let (tally, more) = try perform(workload, tablet)
        let seconds = Double(nowNanoseconds() - start) / 1e9
        let after = ProcessUsage()
        tally.stallNanoseconds += (opened?.queue?.stalledNanoseconds ?? stalledBefore) - stalledBefore
        if let failure = tally.failure { throw BenchmarkError("\(workload.rawValue): \(failure)") }
        var report = WorkloadReport(
            workload: workload,
            threads: settings.threads,
            seconds: seconds,
            tally: tally,
            looksFor: workload.looksForKeys
        )
        report.cpuSeconds = after.cpuSeconds - before.cpuSeconds
        report.bytesWritten = after.bytesWritten - before.bytesWritten
        report.peakRSSBytes = ProcessUsage.peakBytes
        report.finalBytes = allocatedBytes(below: settings.directory)
        report.more = more
        return report
    }

    /// Closes the tablet; unflushed data stays in its log.
    func close() {
        guard let tablet = opened?.tablet else { return }
        opened = nil
        let done = DispatchSemaphore(value: 0)
        tablet.close { done.signal() }
        done.wait()
    }

    /// Creates the writer for one workload thread.
    func makeWriter() -> EngineWriter? {
        opened.map { EngineWriter(tablet: $0.tablet, queue: $0.queue, turns: turns) }
    }

    /// Runs the maintenance that a node runs once a second.
    func maintain() throws {
        guard let opened else { return }
        guard let queue = opened.queue else {
            opened.tablet.flushIfDue()
            return opened.tablet.maintain()
        }
        try queue.maintain()
    }

    /// Starts flushing all memtables.
    func forceFlush(_ completion: @escaping @Sendable (Result<Void, StorageError>) -> Void) throws {
        guard let opened else { return }
        if let queue = opened.queue {
            try queue.asWriter { tablet in tablet.forceFlush { completion($0.map { _ in }) } }
        } else {
            opened.tablet.forceFlush { completion($0.map { _ in }) }
        }
    }

    /// The seeds of a workload's threads.
    func takeSeeds(_ count: Int) -> [UInt64] {
        (0..<count).map { _ in
            threadNumber += 1
            return settings.seed &+ threadNumber
        }
    }

    // MARK: Opening

    private func prepare(_ workload: Workload) throws -> Tablet {
        let synchronizes = settings.synchronizes || workload == .fillsync
        if workload.isFresh, !settings.usesExistingTablet {
            close()
            try EngineFolder(path: settings.directory).removeOwn()
        }
        if let opened, opensSynchronized == synchronizes { return opened.tablet }
        close()
        var options = settings.options(synchronizes: synchronizes, workers: workers)
        options.flushWorkers = flushers
        options.flushHelpers = flushers == nil ? nil : workers
        let tablet: Tablet
        if Tablet.exists(options.fileSystem, settings.directory) {
            tablet = try Tablet.open(options)
        } else {
            guard workload.isFresh else {
                throw BenchmarkError(
                    "no tablet found in \(settings.directory); start with a workload that creates one, such as fillrandom"
                )
            }
            tablet = try Tablet.create(options)
            try EngineFolder(path: settings.directory).claim()
        }
        opened = Opened(tablet: tablet, queue: settings.disablesLog ? nil : CommitQueue(tablet))
        opensSynchronized = synchronizes
        return tablet
    }
}

extension WorkloadReport {
    /// Takes the figures from a tally; the caller adds the process's resource use.
    init(workload: Workload, threads: Int, seconds: Double, tally: ThreadTally, looksFor: Bool) {
        let operations = max(tally.operations, 1)
        self.init(
            workload: workload.rawValue,
            threads: threads,
            operations: tally.operations,
            seconds: seconds,
            opsPerSecond: Double(tally.operations) / seconds,
            microsecondsPerOp: seconds * 1e6 * Double(threads) / Double(operations),
            megabytesPerSecond: Double(tally.bytes) / 1_048_576 / seconds,
            found: looksFor ? tally.found : nil,
            cpuSeconds: 0,
            peakRSSBytes: 0,
            bytesWritten: 0,
            finalBytes: 0,
            p50Microseconds: tally.microseconds(50),
            p99Microseconds: tally.microseconds(99),
            p999Microseconds: tally.microseconds(99.9),
            maxMicroseconds: tally.microseconds(100),
            stallSeconds: Double(tally.stallNanoseconds) / 1e9
        )
    }
}

extension Workload {
    /// Whether the workload looks up keys, so that the report shows how many were found.
    var looksForKeys: Bool {
        switch self {
        case .readrandom, .readmissing, .seekrandom, .readwhilewriting: true
        default: false
        }
    }
}
