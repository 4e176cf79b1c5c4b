import KVBase
import KVRequests
import KVStorage
import KVTestSupport
import Testing

@testable import KVShard

@Suite struct `the history of changes` {
    private let store = MemoryRowStore()
    private let bench: ApplyBench<MemoryRowStore>

    init() throws {
        bench = ApplyBench([store])
        try bench.order(.keep)
    }

    private func told(_ fill: (inout RequestBatch) -> Void) throws -> String {
        let before = store.mark.revision
        try bench.run(fill)
        return try bench.events(after: before).map(\.summary).joined(separator: ", ")
    }

    private func writeEverySecond(_ count: Int) throws {
        for number in 1...count {
            bench.time += 1_000
            try bench.run { $0.put("key\(number)", "v") }
        }
    }

    // MARK: Recording

    @Test func `each change is reported, but not a write without effect`() throws {
        #expect(try told { $0.put("k", "1") } == "set k 1")
        #expect(try told { $0.put("k", "2", .absent) } == "")
        #expect(try told { $0.increment("k") } == "set k 2")
        #expect(try told { $0.expire("k", .after(milliseconds: 50)) } == "expire k 2")
        #expect(try bench.events().last?.expiresAt == 1_050)
        #expect(try told { $0.expire("k", .none) } == "persist k 2")
        #expect(try told { $0.rename("k", "{k}2") } == "set {k}2 2, del k")
        #expect(try told { $0.expire("{k}2", .at(milliseconds: 1)) } == "del {k}2")
        #expect(try told { $0.delete("k") } == "")
        #expect(try told { $0.call(.rpush, ["l", "a"]) } == "set l list")
        #expect(try told { $0.expire("l", .after(milliseconds: 50)) } == "expire l list")
        #expect(try told { $0.call(.lpop, ["l"]) } == "del l")
        #expect(try told { $0.call(.xadd, ["s", "*", "f", "v"]) } == "set s stream")
    }

    @Test func `a row has the documented bytes`() throws {
        try bench.run { batch in
            batch.call(.hset, ["h", "f", "v"])
            batch.delete("k", .none, .blind)
        }
        #expect(store.rows[[4, 0, 0, 0, 0, 0, 0, 0, 2]] == [0xe8, 7, 0, 2, 0x10, 1, 1, 0x68, 3, 2, 1, 0x6b])
    }

    @Test func `only the current value is reported, and a sweep is an expiry`() throws {
        try bench.run { batch in
            batch.put("k", "1")
            batch.put("k", "2", .none, .after(milliseconds: 5))
        }
        #expect(try bench.events().map(\.summary) == ["set k superseded", "set k 2"])
        bench.time += 10
        var sweep = EntryBuilder()
        sweep.appendSweep(Array("k".utf8), version: 2, shard: ShardID(0), epoch: bench.epoch)
        try bench.apply(sweep.take())
        #expect(try bench.events(after: 1).map(\.summary) == ["set k superseded", "expired k"])
        #expect(try bench.events().map(\.time) == [1_000, 1_000, 1_010])
    }

    @Test func `undone writes, repeated tokens and the cluster's own keys leave no trace`() throws {
        let undone = try told { batch in
            batch.put("before", "x")
            batch.transaction(.allOrNothing) {
                $0.put("k", "x")
                $0.increment("k")
            }
            Database.system.stored([1]).withUnsafeBytes { batch.put($0, $0, tag: 0) }
        }
        #expect(undone == "set before x")
        for expected in ["set n 1", ""] {
            let once = try told { batch in
                batch.increment("n")
                batch.doLastOnce(token: [1], keepMilliseconds: 60_000)
            }
            #expect(once == expected)
        }
    }

    @Test func `a flush is reported for each watched database, and spares the history`() throws {
        let third = try #require(Database(3))
        try bench.run { batch in
            third.stored([7]).withUnsafeBytes { batch.put($0, $0, tag: 0) }
            batch.call(.sadd, ["s"] + (0..<300).map(String.init))
            batch.clear(.all, Slot(rawValue: 0), tag: 0)
        }
        let events = try bench.events(ChangeFilter(databases: DatabaseSet(third)))
        #expect(events.map(\.kind) == [.set, .flush] && events.map(\.key) == [[7], []])
        #expect(events.map(\.database) == [third, third] && events.map(\.slots) == [nil, 0...99])
        #expect(try bench.events().count { $0.kind == .flush } == Database.count)
    }

    @Test func `the history changes neither replies nor digests, and nothing is stored without it`() throws {
        let plainStore = MemoryRowStore()
        let plain = ApplyBench([plainStore])
        try plain.apply([])
        for entry in randomLog(seed: 1, entries: 50, shards: 1) {
            #expect(try bench.apply(entry.payload) == plain.apply(entry.payload))
        }
        #expect(try digests(bench) == digests(plain))
        #expect(plainStore.historySizes.isEmpty && plainStore.mark.history == HistoryMark())
        #expect(store.rows.filter { $0.key[0] != 4 } == plainStore.rows)
    }

    // MARK: Reading

    @Test(arguments: [
        HistoryBudget(events: 70), HistoryBudget(events: .max, bytes: 9_000),
        HistoryBudget(events: .max, examinedBytes: 7_000),
    ])
    func `a long entry becomes several rows, and is read in bounded pages`(budget: HistoryBudget) throws {
        let keys = (0..<500).map { String(repeating: "k", count: 97) + "\($0 + 100)" }
        try bench.run { for key in keys { $0.put(key, "v") } }
        #expect(store.historySizes.count == 7 && store.historySizes.allSatisfy { $0 < HistoryFormat.rowBytes + 150 })
        var (position, found) = (UInt64(0), [String]())
        while position < 500,
            case .events(let events, let through, let hasMore) = try bench.read(after: position, budget: budget)
        {
            try #require((1...70).contains(events.count) && hasMore == (through < 500))
            found += events.map { String(decoding: $0.key, as: UTF8.self) }
            position = through
        }
        #expect(found == keys)
    }

    @Test func `a read says how far it looked, even if nothing matched`() throws {
        try writeEverySecond(5)
        let filter = ChangeFilter(prefixes: [Array("other".utf8)])
        #expect(try bench.read(after: 0, filter) == .events([], through: 5, hasMore: false))
        let budget = HistoryBudget(events: 1, examinedBytes: 10)
        #expect(try bench.read(after: 0, filter, budget: budget) == .events([], through: 2, hasMore: true))
        #expect(try bench.read(after: 5) == .events([], through: 5, hasMore: false))
        #expect(try bench.read(after: 6) == .notApplied)
    }

    @Test func `a damaged row is an error, not a gap`() throws {
        try writeEverySecond(2)
        store.change { $0.rows[HistoryFormat.key(1)]?.removeLast() }
        #expect(throws: ApplyError.self) { try bench.read(after: 0) }
    }

    // MARK: Trims and gaps

    @Test func `a trim for age removes exactly the older changes, and is not due again soon`() throws {
        try writeEverySecond(40)
        try bench.trim(milliseconds: 16_000)
        #expect(try bench.read(after: 22) == .compacted(oldest: 23))
        #expect(try bench.events(after: 23).map(\.revision) == Array(24...40))
        #expect(store.mark.history.oldestTime == 25_000)
        bench.time += 2_000
        try bench.trim(milliseconds: 16_000)
        #expect(store.mark.history.start == 23)
        bench.time += 100_000
        try bench.trim(milliseconds: 16_000)
        #expect(store.historySizes.isEmpty && store.mark.history.keptBytes == 0 && store.mark.history.oldestTime == 0)
        #expect(try bench.read(after: 40) == .events([], through: 40, hasMore: false))
    }

    @Test func `a trim for size leaves seven eighths of the limit`() throws {
        try writeEverySecond(100)
        try bench.trim(bytes: 800)
        let kept = store.historySizes.reduce(0, +)
        #expect((675...700).contains(kept) && store.mark.history.keptBytes == kept)
    }

    private func split(_ slots: Range<Int>, at cut: Int) throws {
        var entry = EntryBuilder()
        let split = try #require(ShardSplit(ShardID(0), slots, at: cut, upper: ShardID(1)))
        bench.epoch = Epoch(bench.epoch.rawValue + 1)
        entry.append(.split(split, isRepeat: false), shard: ShardID(0), epoch: bench.epoch)
        try bench.apply(entry.take())
    }

    @Test func `a half keeps what the whole would have kept, and then gets the share of its slots`() throws {
        try writeEverySecond(100)
        let whole = store.mark.history.keptBytes
        try split(0..<16_384, at: 8_192)
        try split(0..<8_192, at: 4_096)
        try bench.trim(bytes: whole)
        #expect(store.mark.history.start == 0 && ShardHistory(ShardID(0), store.mark).keptBytes == whole / 4)
        // The key "b" is in slot 3300.
        for _ in 0..<100 { try bench.run { $0.call(.rpush, ["b", "x"]) } }
        try bench.trim(bytes: 3_200)
        let kept = store.historySizes.reduce(0, +)
        #expect((675...700).contains(kept) && ShardHistory(ShardID(0), store.mark).keptBytes == kept)
    }

    @Test func `with the planted bug, a reader behind the trim gets no error`() throws {
        try writeEverySecond(10)
        try bench.trim(milliseconds: 500)
        let read = try bench.read(after: 0, bugs: [.trimOvertakesReader])
        #expect(try read == bench.read(after: 9))
    }

    @Test func `orders that come late change nothing`() throws {
        try writeEverySecond(10)
        try bench.trim(milliseconds: 4_000)
        try bench.order(.keep, generation: 3)
        let before = (store.rows, store.mark.history, store.mark.chainedHash)
        try bench.order(.stop, generation: 2)
        try bench.order(.trim(through: 9, trimmedBytes: 1, oldestTime: 1), generation: 1)
        for revision: UInt64 in [3, 11] {
            try bench.order(.trim(through: revision, trimmedBytes: 1, oldestTime: 1), generation: 3)
        }
        #expect((store.rows, store.mark.history, store.mark.chainedHash) == before)
    }

    @Test func `turning it off removes it, and the gap shows when it is on again`() throws {
        try writeEverySecond(2)
        try bench.order(.stop, generation: 2)
        try writeEverySecond(1)
        #expect(try store.historySizes.isEmpty && bench.read(after: 2) == .notApplied)
        try bench.order(.keep, generation: 3)
        try writeEverySecond(1)
        #expect(try bench.read(after: 2) == .compacted(oldest: 3))
        #expect(try bench.events(after: 3).map(\.revision) == [4])
    }

    @Test func `after a recovery, every earlier position is compacted`() throws {
        try writeEverySecond(2)
        let entry = Entry(index: bench.index + 1, term: 4, kind: .empty, time: bench.time, checksum: 0, payload: [])
        try bench.applier[ShardID(0)]?.continueRevisions(from: 9_000, at: entry)
        for position: UInt64 in [0, 2, 5] { #expect(try bench.read(after: position) == .compacted(oldest: 9_000)) }
        #expect(store.historySizes.isEmpty && store.mark.history.keptBytes == 0)
    }

    @Test func `a frozen shard takes no trim, and a released one keeps no history`() throws {
        func move(_ order: ShardOrder) throws {
            var entry = EntryBuilder()
            entry.append(order, shard: ShardID(0), epoch: Epoch(2))
            try bench.apply(entry.take())
        }
        try writeEverySecond(5)
        try move(.freeze)
        try bench.trim(milliseconds: 1)
        #expect(try bench.events().count == 5)
        try move(.release(to: GroupID(2)))
        #expect(store.rows.isEmpty)
    }

    // MARK: Properties

    @Test(arguments: [1, 2, 3] as [UInt64])
    func `a consumer ends with the tablet's content, and replicas have the same rows`(seed: UInt64) throws {
        let coldStore = MemoryRowStore()
        coldStore.change { $0.everyKeyIsCold = true }
        let cold = ApplyBench([coldStore])
        try cold.order(.keep)
        var (numbers, consumer) = (Numbers(seed: seed), Copy())
        for entry in randomLog(seed: seed, entries: 200, shards: 1) {
            let payload = entry.payload + bench.payload { Self.addCompound(to: &$0, &numbers) }
            for replica in [bench, cold] {
                replica.time = entry.time
                try replica.apply(payload)
                try replica.trim(milliseconds: 600, bytes: 1_500)
            }
            #expect(store.mark.history.keptBytes == store.historySizes.reduce(0, +))
            // The consumer pauses for long stretches, so that the history is trimmed past the consumer's position.
            guard entry.index % 100 < 50 else { continue }
            try consumer.follow(numbers.below(2) == 0 ? bench : cold, limit: 1 + numbers.below(12))
        }
        try consumer.follow(bench, limit: .max)
        #expect(consumer.rows == Copy.content(of: store.rows))
        #expect(consumer.listings > 0 && consumer.eventCount > 100 && consumer.comparisons > 10)
        #expect(store.rows == coldStore.rows && store.mark == coldStore.mark)
    }

    private static func addCompound(to batch: inout RequestBatch, _ numbers: inout Numbers) {
        let (key, other) = ("{t}\(numbers.below(4))", "{t}\(numbers.below(4))")
        switch numbers.below(30) {
        case 0: batch.clear(.all, Slot(rawValue: 0), tag: 0)
        case 1...2: batch.call(.sadd, [key] + (0..<140).map(String.init))
        case 3...6: batch.call(.spop, [key, "70"])
        case 7...10: batch.call(.rpush, [key, "a"])
        case 11...14: batch.call(.rpoplpush, [key, other])
        case 15...17: batch.call(.sunionstore, [key, other])
        case 18...21: batch.rename(key, other)
        case 22...24: batch.delete(key)
        default:
            batch.transaction(.allOrNothing) {
                $0.put(other, "1")
                $0.increment(key)
            }
        }
    }
}

/// A consumer's copy of one shard.
private struct Copy {
    struct Row: Equatable {
        let version: UInt64
        let expiresAt: UInt64
        let type: ValueType?
        let value: [UInt8]?
    }

    private(set) var rows: [[UInt8]: Row] = [:]
    private(set) var (listings, eventCount, comparisons) = (0, 0, 0)
    private var position: UInt64 = 0

    static func content(of stored: [[UInt8]: [UInt8]]) -> [[UInt8]: Row] {
        var rows: [[UInt8]: Row] = [:]
        for (key, bytes) in stored where key[0] == TabletRows.userPrefix {
            rows[Array(key[1...])] = bytes.withUnsafeBytes { bytes in
                guard let row = try? StoredValue(bytes) else { return nil }
                let value = row.kind.type == .string ? Array(row.bytes) : nil
                return Row(version: row.version, expiresAt: row.expiresAt, type: row.kind.type, value: value)
            }
        }
        return rows
    }

    /// Applies one page of changes, or reloads all keys if the history was trimmed.
    ///
    /// Once caught up, the copy must equal the shard.
    mutating func follow(_ replica: ApplyBench<MemoryRowStore>, limit: Int) throws {
        let pinned = try replica.pinned()
        guard
            case .events(let events, let through, let hasMore) = try replica.read(
                after: position,
                budget: HistoryBudget(events: limit)
            )
        else {
            (rows, position) = (Self.content(of: pinned.reader.moment ?? [:]), pinned.mark.revision)
            listings += 1
            return
        }
        for event in events {
            #expect(event.revision > position || event.kind == .flush)
            position = event.revision
            let row = Row(version: event.revision, expiresAt: event.expiresAt, type: event.type, value: event.value)
            if event.kind == .flush { rows = [:] } else { rows[event.key] = event.isRemoval ? nil : row }
        }
        (position, eventCount) = (through, eventCount + events.count)
        guard !hasMore else { return }
        comparisons += 1
        #expect(rows == Self.content(of: pinned.reader.moment ?? [:]))
    }
}
