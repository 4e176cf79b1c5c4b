import KVBase
import KVConfiguration
import Testing

struct MemoryPlanTests {
    private func plan(_ flags: String..., machineMiB: Int = 24 << 10) throws -> MemoryPlan {
        MemoryPlan(try load(least, flags: flags).get().configuration, machineBytes: machineMiB << 20)
    }

    @Test func `the default limit is half of the machine, most of which the block cache may use`() throws {
        #expect(try plan().limitBytes == 12 << 30 && plan().blockCacheBytes > 11 << 30)
        #expect(try plan(machineMiB: 300).limitBytes == MemoryPlan.limitBytesMin)
    }

    @Test func `a machine of 8 GB has room for the longest string in one atomic write`() throws {
        #expect(try plan(machineMiB: 7_600).atomicBytes == 136 << 20)
        #expect(try plan("limits.value_bytes=256MiB").atomicBytes == 272 << 20)
        #expect(try plan("limits.value_bytes=512MiB").atomicBytes == 512 << 20)
        #expect(try plan("limits.value_bytes=512MiB", "memory.limit=1GiB").atomicBytes == 64 << 20)
    }

    @Test func `the default limit on elements shrinks to fit the uncommitted writes`() throws {
        #expect(try plan().elementBytes == 16 << 20 && plan("memory.limit=256MiB").elementBytes == 16 << 20)
        #expect(try plan("raft.uncommitted_bytes_max=8MiB").elementBytes == 7 << 20)
        #expect(try plan("raft.uncommitted_bytes_max=4MiB").elementBytes == 4 << 20)
        #expect(try plan("limits.value_bytes=1KiB").elementBytes == 1 << 10)
        #expect(try plan("limits.value_bytes=512MiB", "raft.uncommitted_bytes_max=16MiB").elementBytes == 16 << 20)
    }

    @Test(arguments: [256, 300, 1_024, 65_536])
    func `the bounded parts fit into the limit, and the cache may use the rest`(_ limitMiB: Int) throws {
        let plan = try plan("memory.limit=\(limitMiB)MiB")
        #expect(plan.limitBytes == limitMiB << 20)
        #expect(plan.memtableBytes + plan.bufferBytes + plan.indexBytes + plan.logBytes < plan.limitBytes - (64 << 20))
        #expect(plan.blockCacheBytes > plan.limitBytes / 2)
        #expect(plan.bufferBytes >= 48 << 20, "a command of the greatest size must fit")
    }

    @Test func `a small limit shortens the queues of writes, which still hold the longest entry`() throws {
        let small = try plan("memory.limit=256MiB")
        #expect((Limits.entryBytesMax..<32 << 20).contains(small.uncommittedBytes))
        #expect(small.peerQueueBytes == small.uncommittedBytes)
        #expect(try plan("memory.limit=4GiB").uncommittedBytes == 64 << 20)
        #expect(try plan("raft.uncommitted_bytes_max=256MiB", machineMiB: 1_024).uncommittedBytes == 256 << 20)
    }

    @Test func `a storage budget is divided as in earlier releases, and raises the default limit`() throws {
        let alone = try plan("storage.memory_budget=2GiB", machineMiB: 3_000)
        #expect(alone.blockCacheBytes == 256 << 20 && alone.memtableBytes == 1_792 << 20 && alone.limitBytes > 2 << 30)
        let both = try plan("storage.memory_budget=8MiB", "storage.block_cache_bytes=1MiB")
        #expect(both.blockCacheBytes == 1 << 20 && both.memtableBytes == 7 << 20)
    }

    @Test func `a limit that is too small for the storage budget is refused with the size that would do`() {
        let found = problems(least, flags: ["memory.limit=1GiB", "storage.memory_budget=1GiB"])
        #expect(found.count == 1 && found[0].contains("expected at least 1600MiB, or remove storage.memory_budget"))
        #expect(problems(least, flags: ["memory.limit=1600MiB", "storage.memory_budget=1GiB"]).isEmpty)
    }

    @Test func `the cache gives way as other memory grows, and returns afterwards`() throws {
        let plan = try plan("memory.limit=1GiB")
        let capacities = [100, 500, 2_000].map {
            plan.cacheCapacity(residentBytes: ($0 + 300) << 20, cachedBytes: 300 << 20) >> 20
        }
        #expect(capacities == [796, 396, 1])
    }

    @Test func `the cache leaves a quarter of the machine available, but keeps a small part`() throws {
        func capacity(_ plan: MemoryPlan, availableMiB: Int) -> Int {
            plan.cacheCapacity(availableBytes: availableMiB << 20, cachedBytes: 3_000 << 20) >> 20
        }
        #expect(
            try [20_000, 7_144, 5_144, 0].map { try capacity(plan(), availableMiB: $0) } == [12_224, 4_000, 2_000, 96]
        )
        // A limit of 20 GiB leaves 4 GiB of the machine free, and the cache shrinks only once half of that is used.
        #expect(try capacity(plan("memory.limit=20GiB"), availableMiB: 2_048) == 3_000)
        #expect(try capacity(plan("storage.block_cache_bytes=8MiB"), availableMiB: 0) == 8)
    }

    @Test func `the record of reads is small unless a setting asks for memory`() throws {
        #expect(try plan().accessBytes == 24 << 20 && plan("memory.limit=1088MiB").accessBytes == 256 << 20)
    }

    @Test func `buffers give way before the limit, and always hold the longest write`() throws {
        let plan = try plan("memory.limit=256MiB")
        let capacities = [50, 152, 192, 300].map {
            plan.bufferCapacity(uncachedBytes: $0 << 20, bufferedBytes: 30 << 20)
        }
        #expect(capacities.map { $0 >> 20 } == [64, 50, 30, 21])
        #expect(capacities.allSatisfy { $0 > Limits.batchBytesMax })
    }

    @Test func `the allocator keeps the buffer of a 2 MiB reply until memory is short`() throws {
        let (small, large) = (try plan("memory.limit=256MiB"), try plan("memory.limit=4GiB"))
        #expect([50, 160, 161].map { small.returnedBlockBytes(uncachedBytes: $0 << 20) >> 10 } == [8192, 8192, 256])
        #expect(large.returnedBlockBytes(uncachedBytes: 0) == 32 << 20)
    }
}
