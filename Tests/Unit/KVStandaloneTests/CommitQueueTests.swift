import Foundation
import KVBase
import KVEnvironment
import KVPosix
import KVSimulation
import KVStandalone
import KVTabletHarness
import Synchronization
import Testing

@testable import KVStorage

/// Many threads that write to one tablet with a log of its own.
struct CommitQueueTests {
    private func withTablet(
        _ fileSystem: any FileSystem = PosixFileSystem(),
        _ adjust: (inout TabletOptions) -> Void = { _ in },
        _ body: (TabletOptions) throws -> Void
    ) throws {
        let directory = NSTemporaryDirectory() + "kv-commit-\(UInt64.random(in: 0 ... .max))"
        defer { try? FileManager.default.removeItem(atPath: directory) }
        let pool = ThreadWorkerPool(name: "storage", count: 2)
        defer { pool.stop() }
        var options = TabletOptions(
            fileSystem: fileSystem,
            directory: directory + "/t",
            workers: pool,
            clock: PosixClock(),
            randomness: SystemRandomness(),
            shared: SharedResources(blockCacheBytes: 1 << 20)
        )
        options.journal = JournalOptions(synchronizes: true, segmentBytes: 1 << 20)
        options.memtableBytes = 256 << 10
        adjust(&options)
        try body(options)
    }

    private func close(_ tablet: Tablet) {
        let done = DispatchSemaphore(value: 0)
        tablet.close { done.signal() }
        done.wait()
    }

    /// Runs `body` on `count` threads and waits for them.
    private func onThreads(_ count: Int, _ body: @escaping @Sendable (Int) -> Void) {
        let group = DispatchGroup()
        for number in 0..<count {
            group.enter()
            Thread {
                body(number)
                group.leave()
            }.start()
        }
        group.wait()
    }

    private static func key(_ thread: Int, _ number: Int) -> [UInt8] { Array("t\(thread)-\(number)".utf8) }

    @Test(.timeLimit(.minutes(30)))
    func `one sync covers many writers, and what each was told is there after a restart`() throws {
        let fileSystem = CountingFileSystem()
        try withTablet(fileSystem) { options in
            let tablet = try Tablet.create(options)
            let queue = CommitQueue(tablet)
            let syncsBefore = fileSystem.logSyncs.load(ordering: .relaxed)
            let indexes = Mutex<Set<LogIndex>>([])
            onThreads(16) { thread in
                for number in 0..<40 {
                    var batch = WriteBatch()
                    batch.put(Self.key(thread, number), [UInt8(thread), UInt8(number)])
                    batch.put(Self.key(thread, number) + [0], [1])
                    do {
                        let index = try queue.write(batch)
                        let isNew = indexes.withLock { $0.insert(index).inserted }
                        #expect(isNew)
                    } catch { Issue.record("\(error)") }
                }
            }
            let syncs = fileSystem.logSyncs.load(ordering: .relaxed) - syncsBefore
            #expect(indexes.withLock { $0 } == Set(1...640))
            #expect(syncs < 480, "\(syncs) syncs for 640 batches")
            #expect(tablet.lastSequence == 1280)
            // Reopen without closing, as after a kill, so that recovery depends on the log.
            let again = try Tablet.open(options)
            #expect(again.mark.appliedIndex == 640)
            for thread in 0..<16 {
                for number in 0..<40 {
                    #expect(try again.get(Self.key(thread, number)) == [UInt8(thread), UInt8(number)])
                    #expect(try again.get(Self.key(thread, number) + [0]) == [1])
                }
            }
            close(again)
            close(tablet)
        }
    }

    @Test(.timeLimit(.minutes(30)))
    func `writers sleep while memtables are full, and turns of one's own come between`() throws {
        let adjust: (inout TabletOptions) -> Void = {
            $0.journal?.synchronizes = false
            $0.memtableBytes = 8 << 10
            $0.sealedMax = 1
            $0.sealedHardMax = 2
            $0.levelZeroStopAt = 6
            $0.tableBytes = 64 << 10
        }
        try withTablet(PosixFileSystem(), adjust) { options in
            let tablet = try Tablet.create(options)
            let queue = CommitQueue(tablet)
            onThreads(4) { thread in
                for number in 0..<500 {
                    var batch = WriteBatch()
                    batch.put(Self.key(thread, number), [UInt8](repeating: UInt8(thread), count: 100))
                    do {
                        try queue.write(batch)
                        if number % 50 == 0 { try queue.asWriter { $0.flush() } }
                        if number % 100 == 0 { try queue.maintain() }
                    } catch { Issue.record("\(error)") }
                }
            }
            #expect(tablet.mark.appliedIndex == 2000)
            #expect(tablet.statistics.flushes > 10)
            #expect(tablet.statistics.sealedMemtables <= 2)
            for thread in 0..<4 {
                for number in 0..<500 {
                    let value = try tablet.get(Self.key(thread, number))
                    #expect(value == [UInt8](repeating: UInt8(thread), count: 100))
                }
            }
            close(tablet)
            #expect(throws: StorageError.closed) { try queue.write(WriteBatch()) }
        }
    }

    /// Normally writers wait while the memtable is flushed.
    ///
    /// Ordered keys get half-size memtables, so writing and flushing overlap.
    @Test(.timeLimit(.minutes(30)), arguments: [false, true])
    func `writers sleep while the memtables take more than they may together`(isInOrder: Bool) throws {
        let bytesMax = 64 << 10
        let adjust: (inout TabletOptions) -> Void = {
            $0.journal?.synchronizes = false
            $0.memtableBytes = bytesMax
            $0.memtablesBytesMax = bytesMax
            $0.flushHelpers = $0.workers
            $0.compactsAutomatically = false
        }
        try withTablet(PosixFileSystem(), adjust) { options in
            let tablet = try Tablet.create(options)
            let queue = CommitQueue(tablet)
            let value = [UInt8](repeating: 3, count: 1000)
            func key(_ number: Int) -> [UInt8] { Array("\(10_000 + (isInOrder ? number : number * 619 % 1000))".utf8) }
            var most = 0
            for number in 0..<1000 {
                var batch = WriteBatch()
                batch.put(key(number), value)
                try queue.write(batch)
                let sealed = tablet.background.withLock { $0.sealed.reduce(0) { $0 + $1.used } }
                most = max(most, sealed + tablet.activeBytes.load(ordering: .relaxed))
            }
            // The last admitted batch may exceed the limit.
            #expect(most <= bytesMax + 2048, "\(most) bytes")
            #expect(most > bytesMax / 2, "\(most) bytes")
            let flushes = tablet.statistics.flushes
            #expect(isInOrder ? flushes > 25 : flushes < 20, "\(flushes) flushes of a megabyte")
            for number in 0..<1000 { #expect(try tablet.get(key(number)) == value) }
            close(tablet)
        }
    }

    @Test func `a batch that is too long is refused alone`() throws {
        try withTablet { options in
            let tablet = try Tablet.create(options)
            let queue = CommitQueue(tablet)
            var batch = WriteBatch()
            for number in 0..<3 { batch.put([UInt8(number)], [UInt8](repeating: 0, count: 6 << 20)) }
            let bytes = batch.byteCount
            #expect(throws: StorageError.batchTooLong(bytes: bytes, bytesMax: Limits.batchBytesMax)) {
                try queue.write(batch)
            }
            batch.removeAll()
            batch.put([1], [2])
            #expect(try queue.write(batch) == 1)
            close(tablet)
        }
    }

    /// If the log fails, every acknowledged write must still survive.
    @Test(arguments: [FileError.Reason.inputOutput, .noSpace])
    func `after a failed sync nothing is acknowledged`(_ reason: FileError.Reason) throws {
        for operation in 1...12 {
            let harness = try TabletHarness(seed: 31) {
                $0.journal = JournalOptions(synchronizes: true, segmentBytes: 4 << 10, preparesSegments: false)
            }
            let queue = CommitQueue(harness.tablet)
            harness.disk.resetCounters()
            harness.disk.faults.failAt = operation
            harness.disk.faults.reason = reason
            var acknowledged: [LogIndex] = []
            for number in 0..<8 {
                var batch = WriteBatch()
                batch.put([UInt8(number)], [UInt8](repeating: 1, count: 900))
                if let index = try? queue.write(batch) { acknowledged.append(index) }
            }
            harness.stop()
            harness.disk.crash(.loseAll)
            let held = try harness.openAndLook()
            #expect(held.mark.appliedIndex >= acknowledged.max() ?? 0, "failure at \(operation)")
            #expect(
                acknowledged == Array(1...max(1, LogIndex(acknowledged.count))).prefix(acknowledged.count).map { $0 }
            )
        }
    }
}
