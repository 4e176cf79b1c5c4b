import KVBase
import KVRequests
import Testing

@Suite struct `events and databases at apply` {
    private let store = MemoryRowStore()
    private let bench: ApplyBench<MemoryRowStore>

    init() {
        bench = ApplyBench([store])
        bench.applier.demand = [.changes, .newKeys, .expiries]
    }

    private func events(_ fill: (inout RequestBatch) -> Void) throws -> String {
        try bench.run(fill)
        var found: [String] = []
        bench.applier.takeEvents().visit { found.append("\($0.name) \(String(decoding: $1, as: UTF8.self))") }
        return found.joined(separator: ", ")
    }

    @Test func `writes report Redis's events, and a write that changes nothing reports none`() throws {
        #expect(try events { $0.put("k", "1", .none, .after(milliseconds: 5)) } == "new k, set k, expire k")
        #expect(try events { $0.put("k", "2", .absent) } == "")
        bench.time += 10
        #expect(try events { $0.increment("k") } == "expired k, new k, incrby k")
        #expect(try events { $0.rename("k", "{k}2", []) } == "new {k}2, rename_from k, rename_to {k}2")
        #expect(try events { $0.collection(.rpush, [[0x6c], [1]], tag: 0) } == "new l, rpush l")
        #expect(try events { $0.collection(.lpop, [[0x6c]], tag: 0) } == "lpop l, del l")
        let undone = try events { batch in
            batch.transaction(.allOrNothing) {
                $0.put("k", "x")
                $0.increment("k")
            }
        }
        #expect(undone == "")
    }

    @Test func `recording events changes neither rows nor stored replies`() throws {
        let silentStore = MemoryRowStore()
        let silent = ApplyBench([silentStore])
        store.change { $0.everyKeyIsCold = true }
        for expiry in [Expiry.none, .at(milliseconds: .max), .at(milliseconds: 1)] {
            let payload = bench.payload { batch in
                batch.put("k", "v", .none, expiry)
                batch.doLastOnce(token: Array("\(expiry)".utf8), keepMilliseconds: 60_000)
            }
            #expect(try bench.apply(payload) == silent.apply(payload))
        }
        #expect(store.rows == silentStore.rows && store.mark == silentStore.mark)
    }

    @Test(arguments: [(1, [1, 15, 16]), (2, [0, 15, 16]), (0x8001, [1, 16]), (0xffff, [16])])
    func `clearing some databases spares the others`(bits: Int, left: [Int]) throws {
        let databases = [0, 1, 15].compactMap { Database($0) } + [.system]
        let names: [[UInt8]] = [[], [0xff, 0xff]]
        try bench.run { batch in
            for key in databases.flatMap({ names.map($0.stored) }) { key.withUnsafeBytes { batch.put($0, $0, tag: 0) } }
        }
        let answers = try bench.run { batch in
            batch.clear(DatabaseSet(rawValue: UInt16(bits)), Slot(rawValue: 0), tag: 0)
            for database in databases { database.prefix.withUnsafeBytes { batch.delete($0, tag: 0) } }
        }
        #expect(zip(databases, answers.dropFirst()).filter { $1.reply.outcome == .done }.map(\.0.number) == left)
        #expect(store.rows.keys.map { Database(of: $0.dropFirst()).number }.sorted() == left)
    }

    @Test(arguments: ["", "key", "a{tag}b", "{}", "}{"]) func `a name has the same slot in every database`(name: String)
    {
        for database in (0..<Database.count).compactMap({ Database($0) }) + [.system] {
            let key = database.stored(name.utf8)
            #expect(Slot(key: key) == Slot(key: Array(name.utf8)) && Database(of: key) == database)
            #expect(Database.name(of: key).elementsEqual(name.utf8))
        }
    }

    @Test func `a write that replaces an expired key reports the expiry`() throws {
        bench.applier.demand = [.changes, .expiries]
        try bench.run { for key in ["k", "l", "{k}2"] { $0.put(key, "1", .none, .after(milliseconds: 5)) } }
        bench.time += 10
        #expect(try events { $0.put("k", "2") } == "expired k, new k, set k")
        #expect(try events { $0.collection(.rpush, [[0x6c], [1]], tag: 0) } == "expired l, new l, rpush l")
        #expect(try events { $0.rename("k", "{k}2", []) } == "expired {k}2, new {k}2, rename_from k, rename_to {k}2")
        #expect(bench.applier.expiredCount == 1)
    }
}
