import KVBase
import KVRequests
import Testing

@testable import KVShard

/// A shard with a spread hash and a counter, all of whose rows are on the disk.
struct RehearsalTests {
    private let store = MemoryRowStore()
    private let bench: ApplyBench<MemoryRowStore>

    init() throws {
        bench = ApplyBench([store])
        try bench.run { batch in
            for number in 0..<2_000 { Self.store(field: number, &batch) }
            batch.put("counter", "1")
        }
        store.change { ($0.coldKeys, $0.warmsOnRead) = (Set($0.rows.keys), true) }
    }

    private static func store(field number: Int, _ batch: inout RequestBatch) {
        batch.collection(.hset, ["hash", "field-\(number)", "value-\(number)"].map { Array($0.utf8) }, tag: 0)
    }

    private func rehearsals(of payload: [UInt8], at index: LogIndex? = nil) -> [Rehearsal<MemoryRowStore>] {
        let index = index ?? bench.index + 1
        let entry = Entry(index: index, term: 3, kind: .commands, time: bench.time, checksum: 0, payload: payload)
        return Rehearsal.all(of: entry, in: bench.applier)
    }

    @Test func `rehearsals change nothing, and their entry then needs no disk`() throws {
        let payload = bench.payload { batch in
            for number in stride(from: 0, to: 2_000, by: 100) { Self.store(field: number, &batch) }
            batch.increment("counter")
        }
        let (rows, mark, blocks) = (store.rows, store.mark, bench.blocks)
        for rehearsal in rehearsals(of: payload) { rehearsal.run() }
        #expect(store.rows == rows && store.mark == mark)
        let reads = store.state.withLock { $0.diskReads }
        #expect(try bench.apply(payload).last?.reply.integer == 2)
        #expect(reads > 2 && store.state.withLock { $0.diskReads } == reads && bench.blocks == blocks)
    }

    @Test func `blind writes, repeated keys and applied entries are not rehearsed`() {
        let payload = bench.payload { batch in
            batch.put("blind", "1")
            for _ in 0..<3 { batch.increment("counter") }
        }
        #expect(rehearsals(of: payload).count == 1)
        #expect(rehearsals(of: payload, at: bench.index).isEmpty)
    }
}
