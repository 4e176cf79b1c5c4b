import KVBase
import KVRequests
import KVShard
import KVStorage
import Testing

/// Tests the prefetching for an entry that has a few writes to collections in each of several shards.
struct ScatteredWriteTests {
    private func hashSets(_ keys: [String], shard: UInt32, in bench: ApplyBench<MemoryRowStore>) -> [UInt8] {
        bench.payload(shard: shard) { batch in
            for key in keys { batch.collection(.hset, [key, "field", "value"].map { Array($0.utf8) }, tag: 0) }
        }
    }

    private func entry(of parts: [[UInt8]]) throws -> [UInt8] {
        var builder = EntryBuilder()
        for part in parts {
            try part.withUnsafeBytes { payload in
                var reader = EntryReader(payload)
                while let command = try reader.next() {
                    builder.append(command.request(in: payload), shard: command.shard, epoch: command.epoch)
                }
            }
        }
        return builder.take()
    }

    @Test func `only scattered writes to collections are announced, and they store what they would store alone`() throws
    {
        let stores = (0..<4).map { _ in MemoryRowStore() }
        let bench = ApplyBench(stores)
        let parts = [
            hashSets(["a", "b"], shard: 0, in: bench), hashSets(["c"], shard: 1, in: bench),
            hashSets((0..<6).map(String.init), shard: 2, in: bench), bench.payload(shard: 3) { $0.put("d", "value") },
        ]
        try bench.apply(entry(of: parts))
        let expected = [["a", "b"], ["c"], [], []].map { $0.map { [TabletRows.userPrefix] + Array($0.utf8) } }
        #expect(stores.map { $0.state.withLock { $0.announced } } == expected)

        for (shard, part) in parts.enumerated() {
            let alone = stores.map { _ in MemoryRowStore() }
            try ApplyBench(alone).apply(part)
            #expect(alone[shard].state.withLock { $0.announced.isEmpty })
            #expect(alone[shard].rows == stores[shard].rows)
            #expect(alone[shard].mark == stores[shard].mark)
        }
    }
}
