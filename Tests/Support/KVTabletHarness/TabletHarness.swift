import KVBase
import KVEnvironment
package import KVSimulation
package import KVStorage

/// A tablet on a simulated disk in virtual time, and a model of what it should hold.
package final class TabletHarness {
    package let disk: SimulatedFileSystem
    package let randomness: SeededRandomness
    package private(set) var world: SimulatedWorld
    package private(set) var domain = SimulatedDomain("node")
    package private(set) var tablet: Tablet
    /// The expected content after each applied index, starting empty at index 0.
    package private(set) var history: [[[UInt8]: [UInt8]]] = [[:]]
    /// The contents that the tablet would have if a failed write had been applied.
    ///
    /// There is one entry for each failure since the last successful write. With a journal, a write whose sync failed
    /// may still survive.
    package private(set) var refused: [[[UInt8]: [UInt8]]] = []
    /// The highest index that the tablet has reported as durable.
    package let durable = Durable()
    package var adjust: (inout TabletOptions) -> Void

    /// The reopened tablet holds a state that the model never had.
    private struct Mismatch: Error, CustomStringConvertible {
        let description: String
    }

    // SENDABLE: the simulator runs in one thread.
    package final class Durable: @unchecked Sendable {
        package var index: UInt64 = 0

        package init() {}
    }

    package init(
        seed: UInt64,
        disk: SimulatedFileSystem? = nil,
        adjust: @escaping (inout TabletOptions) -> Void = { _ in }
    ) throws {
        self.disk = disk ?? SimulatedFileSystem(seed: seed)
        randomness = SeededRandomness(seed: seed &+ 77)
        world = SimulatedWorld(seed: seed)
        self.adjust = adjust
        tablet = try Tablet.create(
            Self.options(self.disk, world, domain, randomness, durable, adjust)
        )
    }

    package static func options(
        _ disk: SimulatedFileSystem,
        _ world: SimulatedWorld,
        _ domain: SimulatedDomain,
        _ randomness: SeededRandomness,
        _ durable: Durable,
        _ adjust: (inout TabletOptions) -> Void
    ) -> TabletOptions {
        var options = TabletOptions(
            fileSystem: disk,
            directory: "t",
            workers: world.makeWorkerPool("workers", in: domain),
            clock: SimulatedClock(world),
            randomness: randomness.split(),
            shared: SharedResources(blockCacheBytes: 64 << 10, tablesOpenMax: 8)
        )
        options.memtableBytes = 2 << 10
        options.sealedHardMax = 1000
        options.blockBytes = 256
        options.restartInterval = 4
        options.tableBytes = 2 << 10
        options.baseLevelBytes = 6 << 10
        options.levelMultiplier = 3
        options.onDurable = { durable.index = max(durable.index, $0.appliedIndex) }
        // Most values go to value files, and most indexes are partitioned, unless a test sets `values` to nil.
        options.values = RowValues { _, _, _, count in min(8, count - 1) }
        (options.separatedBytesMin, options.wholeIndexBytesMax, options.partitionBytes) = (16, 0, 64)
        adjust(&options)
        options.shared.writesExtendedTables = options.values != nil
        return options
    }

    package var model: [[UInt8]: [UInt8]] { history[history.count - 1] }

    /// Applies a batch to the tablet and the model.
    package func write(_ body: (inout WriteBatch, inout [[UInt8]: [UInt8]]) -> Void) throws {
        var batch = WriteBatch()
        var next = model
        body(&batch, &next)
        let mark = Self.mark(UInt64(history.count))
        do {
            if batch.workBytes > tablet.options.homeWorkBytesMax, tablet.log == nil {
                try tablet.write(tablet.build(batch, mark: mark))
            } else {
                try tablet.write(batch, mark: mark)
            }
        } catch {
            refused.append(next)
            throw error
        }
        history.append(next)
        refused = []
    }

    /// Builds a mark whose fields are all derived from `index`.
    package static func mark(_ index: UInt64) -> TabletMark {
        TabletMark(
            appliedIndex: index,
            appliedTerm: index / 10 + 1,
            revision: index * 3,
            loggedTime: index * 1000,
            epoch: Epoch(index / 50 + 1),
            flags: index % 2 == 0 ? .frozen : [],
            chainedHash: index &* 0x9e37_79b9_7f4a_7c15
        )
    }

    package func run() { _ = world.runUntilIdle() }

    /// Simulates a machine crash, and reopens the tablet.
    package func crash(_ survival: CrashSurvival) throws {
        stop()
        disk.crash(survival)
        try reopen()
    }

    /// Kills the simulated process without closing the tablet.
    package func stop() { domain.kill() }

    /// Opens the tablet without comparing it with the model.
    package func openAndLook() throws -> Tablet {
        domain = SimulatedDomain("node")
        world = SimulatedWorld(seed: randomness.next())
        tablet = try Tablet.open(Self.options(disk, world, domain, randomness, durable, adjust))
        return tablet
    }

    package func reopen() throws {
        domain = SimulatedDomain("node")
        world = SimulatedWorld(seed: randomness.next())
        tablet = try Tablet.open(Self.options(disk, world, domain, randomness, durable, adjust))
        let index = Int(tablet.mark.appliedIndex)
        if index == history.count {
            let found = try contents()
            guard refused.contains(found) else {
                throw Mismatch(description: "batch \(index) is there and was never tried so")
            }
            history.append(found)
        }
        refused = []
        // Drop the lost writes from the model; a real node would replay them from its log.
        guard index < history.count else { throw Mismatch(description: "batch \(index) of \(history.count - 1)") }
        history.removeLast(history.count - 1 - index)
    }

    /// Closes the tablet cleanly, and reopens it.
    package func restart() throws {
        tablet.close()
        run()
        try reopen()
    }

    /// One random batch of one to five operations on a small set of keys.
    package func writeRandomly(keyCount: Int = 60, valueBytesMax: Int = 60, ranges: Bool = true) throws {
        try write { batch, model in
            for _ in 0..<(1 + randomness.below(5)) {
                let key = Self.key(randomness.below(keyCount))
                switch randomness.below(ranges ? 81 : 80) {
                case 0..<60:
                    let value = [UInt8](
                        repeating: UInt8(randomness.below(256)),
                        count: randomness.below(valueBytesMax + 1)
                    )
                    batch.put(key, value)
                    model[key] = value
                case 60..<80:
                    batch.delete(key)
                    model[key] = nil
                default:
                    let end = Self.key(randomness.below(keyCount))
                    batch.deleteRange(key, end)
                    for victim in model.keys
                    where !victim.lexicographicallyPrecedes(key) && victim.lexicographicallyPrecedes(end) {
                        model[victim] = nil
                    }
                }
            }
        }
    }

    /// Writes, flushes and closes.
    ///
    /// Ends early if the disk has crashed.
    package func runCrashWorkload() {
        do {
            for step in 0..<60 {
                try writeRandomly(keyCount: 40, valueBytesMax: 120)
                if step % 4 == 3 { run() }
                if step % 20 == 19 {
                    tablet.flush()
                    run()
                }
                if disk.hasCrashed { return }
            }
            tablet.close()
            run()
        } catch {}
    }

    package static func key(_ number: Int) -> [UInt8] {
        // Vary the key lengths and prefixes, to exercise index separators and prefix compression.
        Array("key".utf8) + Array(String(number * 7919 % 1000).utf8) + [UInt8](repeating: 0xff, count: number % 3)
    }

    /// Opens a tablet on `disk`, in a new simulated process.
    package static func open(
        _ disk: SimulatedFileSystem,
        _ directory: String = "t",
        adjust: (inout TabletOptions) -> Void
    ) throws -> Tablet {
        try Tablet.open(
            options(
                disk,
                SimulatedWorld(seed: 1),
                SimulatedDomain("node"),
                SeededRandomness(seed: 1),
                Durable()
            ) {
                adjust(&$0)
                $0.directory = directory
                $0.compactsAutomatically = false
            }
        )
    }

    /// Reads all rows with an iterator.
    package func contents(_ snapshot: Snapshot? = nil) throws -> [[UInt8]: [UInt8]] {
        try Self.contents(tablet, snapshot)
    }

    package static func contents(_ tablet: Tablet, _ snapshot: Snapshot? = nil) throws -> [[UInt8]: [UInt8]] {
        let iterator = try tablet.makeIterator(snapshot)
        try iterator.seekToFirst()
        var found: [[UInt8]: [UInt8]] = [:]
        while iterator.isValid {
            found[[UInt8](iterator.key)] = [UInt8](iterator.value)
            try iterator.next()
        }
        return found
    }

    package func sortedKeys(_ model: [[UInt8]: [UInt8]]) -> [[UInt8]] {
        model.keys.sorted { $0.lexicographicallyPrecedes($1) }
    }
}

/// A pool that queues its jobs, and runs them in order when the test calls `step` or `runAll`.
// SENDABLE: tests use it from one thread.
package final class StepPool: WorkerPool, @unchecked Sendable {
    private var jobs: [@Sendable () -> Void] = []

    package init() {}

    package func submit(_ job: @escaping @Sendable () -> Void) { jobs.append(job) }

    /// Runs the oldest job; false if there is none.
    @discardableResult
    package func step() -> Bool {
        guard !jobs.isEmpty else { return false }
        jobs.removeFirst()()
        return true
    }

    package func runAll() { while step() {} }
}
