import KVBase
import KVRequests
import KVSimulation
import KVStorage

@testable import KVShard

/// Sweeps a real tablet that has the rows of a `MemoryRowStore`.
struct SweepBench {
    let tablet: Tablet
    private var sweeper: Sweeper?

    init(_ store: MemoryRowStore, in world: SimulatedWorld = SimulatedWorld(seed: 1)) throws {
        var options = TabletOptions(
            fileSystem: SimulatedFileSystem(seed: 1),
            directory: "t",
            workers: world.makeWorkerPool("workers", in: SimulatedDomain("node")),
            clock: SimulatedClock(world),
            randomness: SeededRandomness(seed: 1),
            shared: SharedResources(blockCacheBytes: 1 << 20)
        )
        options.expiry = TabletRows.expiry
        options.slots = TabletRows.slots
        tablet = try Tablet.create(options)
        var batch = WriteBatch()
        for (key, row) in store.rows.sorted(by: { $0.key.lexicographicallyPrecedes($1.key) }) { batch.put(key, row) }
        try tablet.write(batch, mark: store.mark)
    }

    struct Found {
        var payload: [UInt8]
        var isComplete: Bool
        var keys: [String] = []
        var operations: [Operation] = []
    }

    /// Runs the first sweep step, as a newly elected leader would.
    static func sweep(_ store: MemoryRowStore, at time: UInt64) throws -> Found {
        var bench = try SweepBench(store)
        return try bench.step(at: time)
    }

    mutating func step(at time: UInt64, workMax: Int = 1_000) throws -> Found {
        let first = sweeper ?? Sweeper(tablet, shard: ShardID(0), epoch: Epoch(1), time: time)
        var step = ExpirySweep.SweepStep(sweepers: [first], time: time)
        step.run(workMax: workMax)
        sweeper = step.sweepers[0]
        let payload = step.removals.batches.flatMap(\.entry.payload)
        var found = Found(payload: payload, isComplete: step.isComplete)
        try payload.withUnsafeBytes { payload in
            var reader = EntryReader(payload)
            while let command = try reader.next() {
                let request = try Request(command.request(in: payload), from: .logged)
                found.keys.append(String(decoding: request.key, as: UTF8.self))
                found.operations.append(request.operation)
            }
        }
        return found
    }
}
