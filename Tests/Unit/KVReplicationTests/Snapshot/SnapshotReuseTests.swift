import KVBase
import KVEnvironment
import KVSimulation
import KVStorage
import Testing

@testable import KVReplication

/// A tablet that is written to while its snapshots are sent.
private final class Source {
    let transfer: Transfer
    let tablet: Tablet
    private let randomness = SeededRandomness(seed: 5)
    private var index: LogIndex = 0
    private(set) var model: [[UInt8]: [UInt8]] = [:]

    init() throws {
        transfer = try Transfer()
        tablet = try Tablet.create(Self.options(transfer, "/t"))
    }

    static func options(_ transfer: Transfer, _ directory: String) -> TabletOptions {
        var options = TabletOptions(
            fileSystem: transfer.disk,
            directory: directory,
            workers: transfer.pool,
            clock: SimulatedClock(transfer.world),
            randomness: SeededRandomness(seed: 6),
            shared: SharedResources(blockCacheBytes: 1 << 16, tablesOpenMax: 8)
        )
        options.memtableBytes = 4 << 10
        options.tableBytes = 4 << 10
        options.baseLevelBytes = 64 << 10
        options.sealedHardMax = 1_000
        return options
    }

    /// Writes keys whose first byte is in the given range.
    func write(_ count: Int, from first: UInt8, to last: UInt8) throws {
        for _ in 0..<count {
            index += 1
            let key = [first + UInt8(randomness.below(Int(last - first) + 1)), UInt8(randomness.below(256))]
            let value = (0..<60).map { _ in UInt8(truncatingIfNeeded: randomness.next()) }
            model[key] = value
            var batch = WriteBatch()
            batch.put(key, value)
            var mark = tablet.mark
            mark.appliedIndex = index
            mark.appliedTerm = 1
            try tablet.write(batch, mark: mark)
        }
        _ = transfer.world.runUntilIdle()
    }

    /// Creates a snapshot of the current state in `folder`.
    func snapshot(_ folder: String) throws -> SnapshotManifest {
        let done = Done()
        tablet.checkpoint(into: folder + "/0") { result in done.isDone = (try? result.get()) != nil }
        _ = transfer.world.runUntilIdle()
        #expect(done.isDone)
        let name = GroupManifestState.TabletName(shard: ShardID(0), epoch: Epoch(1), number: 1)
        let parts = try GroupCheckpoint.parts(in: folder, names: [name], transfer.disk)
        return SnapshotManifest(index: index, term: 1, membership: [1], parts: parts)
    }

    /// SENDABLE: the simulator runs in one thread.
    private final class Done: @unchecked Sendable { var isDone = false }

    func expectArrived(in folder: String = "/in/0") throws {
        #expect(transfer.failures == [])
        #expect(transfer.isDelivered)
        let arrived = try Tablet.open(Self.options(transfer, folder))
        let iterator = try arrived.makeIterator()
        try iterator.seekToFirst()
        var found: [[UInt8]: [UInt8]] = [:]
        while iterator.isValid {
            found[[UInt8](iterator.key)] = [UInt8](iterator.value)
            try iterator.next()
        }
        #expect(found == model)
    }
}

@Suite struct `a snapshot after one that was cut off` {
    @Test(arguments: [nil, FileError.Reason.permission])
    func `sends only what did not arrive, however often it is cut off while clients write`(
        linkRefusal: FileError.Reason?
    ) throws {
        let source = try Source()
        let transfer = source.transfer
        transfer.disk.faults.linkRefusal = linkRefusal
        try source.write(3_000, from: 0, to: 100)
        var left: [UInt64] = []
        for round in 1...6 {
            let folder = "/out\(round)"
            transfer.arrives = { $0 < 40 }
            transfer.begin(try source.snapshot(folder), in: folder)
            transfer.world.runUntilIdle()
            let sender = try #require(transfer.sender)
            left.append(sender.totalBytes - sender.heldBytes)
            #expect(!transfer.isDelivered)
            // In every second round, the receiver's machine loses power.
            if round % 2 == 0 { transfer.disk.crash(.loseAll) }
            try source.write(60, from: 101, to: 103)
        }
        #expect(left == left.sorted(by: >) && left[5] < left[0] * 6 / 10, "\(left)")
        transfer.arrives = { _ in true }
        transfer.begin(try source.snapshot("/last"), in: "/last")
        transfer.world.runUntilIdle()
        let sender = try #require(transfer.sender)
        #expect(sender.sentBytes < sender.totalBytes / 2)
        try source.expectArrived()
    }

    @Test func `sends all of another leader's tables, and the receiver keeps none of the former's`() throws {
        let source = try Source()
        let transfer = source.transfer
        try source.write(1_000, from: 0, to: 100)
        transfer.arrives = { $0 < 30 }
        transfer.begin(try source.snapshot("/out1"), in: "/out1")
        transfer.world.runUntilIdle()
        let tables = ReceivedSSTables(transfer.disk, ofGroupIn: "/group")
        #expect(try tables.bytes() > 0)
        // Compaction rewrites the same keys into new tables.
        source.tablet.compactAll { _ in }
        transfer.world.runUntilIdle()
        transfer.arrives = { $0 < 2 }
        transfer.begin(try source.snapshot("/out2"), in: "/out2")
        transfer.world.runUntilIdle()
        #expect(transfer.sender?.heldBytes == 0)
        #expect(try tables.bytes() == 0)
        transfer.arrives = { _ in true }
        transfer.pass(seconds: 6)
        try source.expectArrived()
    }

    @Test func `is sent whole if one of the two nodes is older`() throws {
        let source = try Source()
        let transfer = source.transfer
        try source.write(1_000, from: 0, to: 100)
        transfer.isOneOld = true
        for part in 0..<2 {
            transfer.arrives = { part == 1 || $0 < 30 }
            transfer.begin(try source.snapshot("/out\(part)"), in: "/out\(part)")
            transfer.world.runUntilIdle()
            #expect(transfer.sender?.heldBytes == 0)
        }
        try source.expectArrived()
    }
}
