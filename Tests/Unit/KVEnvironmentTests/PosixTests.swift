import Foundation
import KVEnvironment
import KVPosix
import KVSimulation
import Synchronization
import Testing

/// Checks the POSIX files, threads and clocks against their protocols' contracts.
struct PosixTests {
    let fileSystem = PosixFileSystem()

    @Test func `a file is made once, written, read, cut and removed`() throws {
        try inTemporaryFolder { folder in
            let path = folder + "/deep/er/file"
            try fileSystem.createDirectory(folder + "/deep/er")
            try fileSystem.createDirectory(folder + "/deep/er")
            let file = try fileSystem.open(path, .createNew)
            #expect(throws: FileError(.create, path: path, reason: .exists)) { try fileSystem.open(path, .createNew) }
            try write([1, 2, 3, 4, 5], to: file, at: 10)
            try file.synchronize()
            try fileSystem.synchronizeDirectory(folder + "/deep/er")
            #expect(try file.size() == 15)
            try file.truncate(to: 13)
            #expect(try fileSystem.readAll(path) == Array(repeating: 0, count: 10) + [1, 2, 3])
            file.close()
            #expect(throws: FileError.self) { try file.size() }
            try fileSystem.link(path, to: path + "2")
            try fileSystem.rename(path, to: path + "1")
            #expect(try fileSystem.list(folder + "/deep/er") == ["file1", "file2"])
            try fileSystem.removeTree(folder + "/deep")
            try fileSystem.removeTree(folder + "/deep")
            #expect(!fileSystem.exists(folder + "/deep"))
            #expect(try fileSystem.freeSpace(folder) > 0)
            #expect(throws: FileError(.open, path: path, reason: .notFound)) { try fileSystem.open(path, .read) }
        }
    }

    @Test func `a read that must not wait delivers all of its bytes or reports failure`() throws {
        try inTemporaryFolder { folder in
            let file = try fileSystem.open(folder + "/file", .createNew)
            try write([1, 2, 3, 4], to: file, at: 0)
            func read(at offset: UInt64) -> [UInt8]? {
                var bytes: [UInt8] = [0, 0, 0]
                return bytes.withUnsafeMutableBytes { file.readIfCached(into: $0, at: offset) } ? bytes : nil
            }
            // Some file systems cannot tell whether data is cached, and refuse every cache-only read.
            #expect([[2, 3, 4], nil].contains(read(at: 1)))
            #expect(read(at: 2) == nil && read(at: .max) == nil)
            file.close()
            #expect(read(at: 0) == nil)
        }
    }

    @Test func `a long file that is removed stays whole for who reads it, and under its other name`() throws {
        try inTemporaryFolder { folder in
            let path = folder + "/long"
            let bytes = (0..<(5 << 20)).map { UInt8(truncatingIfNeeded: $0 >> 12) }
            let file = try fileSystem.open(path, .createNew)
            try write(bytes, to: file, at: 0)
            // Remove the file while it is open.
            try fileSystem.remove(path)
            var read = [UInt8](repeating: 0, count: bytes.count + 1)
            #expect(try read.withUnsafeMutableBytes { try file.read(into: $0, at: 0) } == bytes.count)
            #expect(read.dropLast().elementsEqual(bytes))
            file.close()

            let other = try fileSystem.open(path, .createNew)
            try write(bytes, to: other, at: 0)
            other.close()
            try fileSystem.link(path, to: path + "2")
            try fileSystem.remove(path)
            #expect(try fileSystem.readAll(path + "2") == bytes)
            try fileSystem.remove(path + "2")
            #expect(try fileSystem.list(folder) == [])
        }
    }

    @Test(.timeLimit(.minutes(5)))
    func `a pipe in place of a file is refused, and no offset is too large to be asked for`() throws {
        try inTemporaryFolder { folder in
            let pipe = folder + "/pipe"
            #expect(mkfifo(pipe, 0o600) == 0)
            for mode in [OpenMode.read, .readWrite] {
                #expect(throws: FileError(.open, path: pipe, reason: .other(ENXIO))) { try fileSystem.open(pipe, mode) }
            }
            let file = try fileSystem.open(folder + "/file", .createNew)
            try write([1, 2, 3], to: file, at: 0)
            var bytes = [UInt8](repeating: 0, count: 8)
            for offset in [3, UInt64(Int64.max), .max] {
                #expect(try bytes.withUnsafeMutableBytes { try file.read(into: $0, at: offset) } == 0)
            }
        }
    }

    @Test(arguments: [1, 2, 3])
    func `what goes around the cache is in the file as if it had not`(_ seed: UInt64) throws {
        try inTemporaryFolder { folder in
            var random = SeededRandomness(seed: seed)
            let file = try fileSystem.open(folder + "/log", .createNew)
            try file.reserve(1 << 20)
            file.bypassCache()
            var expected = [UInt8](repeating: 0, count: 1 << 20)
            var offset = 0
            for step in 0..<200 {
                // Mostly append, but sometimes overwrite earlier data.
                if step % 40 == 39 { offset = Int.random(in: 0..<offset, using: &random) }
                let count = step % 50 == 7 ? 70_000 : Int.random(in: 1...6000, using: &random)
                guard offset + count < expected.count - 4096 else { break }
                let bytes = (0..<count).map { _ in UInt8.random(in: 0...255, using: &random) }
                try write(bytes, to: file, at: UInt64(offset))
                expected.replaceSubrange(offset..<offset + count, with: bytes)
                offset += count
                // A direct write zeroes the rest of its last block.
                let blockEnd = (offset + 4095) / 4096 * 4096
                expected.replaceSubrange(offset..<blockEnd, with: repeatElement(0, count: blockEnd - offset))
            }
            try file.synchronize()
            let other = try fileSystem.readAll(folder + "/log")
            // Without support for direct I/O, the bytes after a write are not zeroed.
            let isDirect = other == expected
            #expect(isDirect || other[..<offset] == expected[..<offset])
            try file.truncate(to: UInt64(offset))
            try write([7, 8, 9], to: file, at: UInt64(offset))
            #expect(try file.size() == UInt64(offset) + 3)
            #expect(Array(try fileSystem.readAll(folder + "/log").suffix(3)) == [7, 8, 9])
            file.bypassCache()
            try write([1], to: file, at: UInt64(offset) + 3)
            var last = [UInt8](repeating: 0, count: 4)
            let count = try last.withUnsafeMutableBytes { try file.read(into: $0, at: UInt64(offset)) }
            #expect(count == 4 && last == [7, 8, 9, 1])
        }
    }

    @Test func `a lock is refused to a second holder until it is let go`() throws {
        try inTemporaryFolder { folder in
            let lock = try fileSystem.lock(folder + "/LOCK")
            #expect(throws: FileError(.lock, path: folder + "/LOCK", reason: .locked)) {
                try fileSystem.lock(folder + "/LOCK")
            }
            lock.release()
            try fileSystem.lock(folder + "/LOCK").release()
        }
    }

    @Test func `a thread's jobs run in order, on that thread, and all before stop returns`() {
        let scheduler = ThreadScheduler(name: "test")
        let seen = Mutex<[Int]>([])
        for number in 0..<1000 {
            scheduler.execute {
                if scheduler.isCurrent { seen.withLock { $0.append(number) } }
            }
        }
        #expect(!scheduler.isCurrent)
        scheduler.stop()
        scheduler.execute { seen.withLock { $0.append(-1) } }
        #expect(seen.withLock { $0 } == Array(0..<1000))
    }

    @Test func `a thread's timers fire in the order of their times unless cancelled`() async {
        let scheduler = ThreadScheduler(name: "test")
        let seen = Mutex<[String]>([])
        await withCheckedContinuation { (done: CheckedContinuation<Void, Never>) in
            _ = scheduler.schedule(afterNanoseconds: 2_000_000) {
                seen.withLock { $0.append("second") }
                done.resume()
            }
            let cancelled = scheduler.schedule(afterNanoseconds: 1_500_000) { seen.withLock { $0.append("never") } }
            _ = scheduler.schedule(afterNanoseconds: 1_000_000) { seen.withLock { $0.append("first") } }
            cancelled.cancel()
        }
        scheduler.stop()
        #expect(seen.withLock { $0 } == ["first", "second"])
    }

    @Test func `a pool runs every job before stop returns`() {
        let pool = ThreadWorkerPool(name: "pool", count: 3, niceness: 5)
        let count = Atomic<Int>(0)
        for _ in 0..<5000 { pool.submit { count.add(1, ordering: .relaxed) } }
        pool.stop()
        #expect(count.load(ordering: .relaxed) == 5000)
    }

    @Test func `a growing pool runs a job while others block, up to its limit`() {
        let pool = ThreadWorkerPool(name: "pool", growingTo: 3)
        let (started, released) = (DispatchSemaphore(value: 0), DispatchSemaphore(value: 0))
        let running = Atomic(0)
        let excess = Atomic(0)
        for _ in 0..<5 {
            pool.submit {
                if running.add(1, ordering: .relaxed).newValue > 3 { excess.add(1, ordering: .relaxed) }
                started.signal()
                released.wait()
                running.subtract(1, ordering: .relaxed)
            }
        }
        for _ in 0..<3 { #expect(started.wait(timeout: .now() + 60) == .success) }
        for _ in 0..<5 { released.signal() }
        pool.stop()
        #expect(excess.load(ordering: .relaxed) == 0)
    }

    @Test func `a pool runs as many jobs together as its latest size`() {
        let pool = ThreadWorkerPool(name: "pool", count: 1)
        let (started, released) = (DispatchSemaphore(value: 0), DispatchSemaphore(value: 0))
        for _ in 0..<3 {
            pool.submit {
                started.signal()
                released.wait()
            }
        }
        pool.resize(to: 3)
        for _ in 0..<3 { #expect(started.wait(timeout: .now() + 60) == .success) }
        pool.resize(to: 1)
        let running = Atomic(0)
        let overlaps = Atomic(0)
        let done = Atomic(0)
        for _ in 0..<200 {
            pool.submit {
                if running.add(1, ordering: .relaxed).oldValue > 0 { overlaps.add(1, ordering: .relaxed) }
                usleep(50)
                running.subtract(1, ordering: .relaxed)
                done.add(1, ordering: .relaxed)
            }
        }
        for _ in 0..<3 { released.signal() }
        pool.stop()
        let counts: [Int] = [overlaps.load(ordering: .relaxed), done.load(ordering: .relaxed)]
        #expect(counts == [0, 200])
    }

    @Test func `the clock goes forward`() {
        let clock = PosixClock()
        let first = clock.monotonicNanoseconds
        #expect(clock.monotonicNanoseconds >= first)
        #expect(clock.wallMilliseconds > 1_600_000_000_000)
        let random = SystemRandomness()
        #expect(random.next() != random.next())
    }

    private func inTemporaryFolder(_ body: (String) throws -> Void) throws {
        let folder = FileManager.default.temporaryDirectory.path + "/kv-" + UUID().uuidString
        try fileSystem.createDirectory(folder)
        defer { try? FileManager.default.removeItem(atPath: folder) }
        try body(folder)
    }
}
