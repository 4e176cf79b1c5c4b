import KVBase
import KVRequests
import KVTestSupport
import Testing

@testable import KVShard

private struct ClosureRunner: ProgramRunner {
    let body: @Sendable (any ProgramKeys) -> [UInt8]

    func run(_ program: UnsafeRawBufferPointer, on keys: any ProgramKeys) -> ProgramOutcome {
        ProgramOutcome(answer: body(keys), isCommitted: true)
    }
}

extension ProgramKeys {
    @discardableResult
    fileprivate func call(_ request: RequestBatch) -> [UInt8] {
        var value: [UInt8] = []
        request.bytes.withUnsafeBytes { serve($0) { value = $0.value.map(Array.init) ?? [] } }
        return value
    }
}

@Suite struct `the passes of a round` {
    private let shards = RoundBench()
    private let program = RequestBatch { $0.program([], key: .empty, tag: 0) }

    private static func members(_ range: Range<Int>, scored: Bool = false) -> String {
        range.map { (scored ? "\($0 * 7_919 % 10_007) " : "") + "member-\($0)-" + String(repeating: "x", count: 40) }
            .joined(separator: " ")
    }

    /// Writes to unlocked slots before every step, so that revisions and collection ids move on.
    private func addOtherTraffic() {
        shards.beforeStep = { shards in
            for key in ["{c}other", "{d}other"] {
                try shards.write { $0.delete(key) }
                try shards.write { $0 = .command(.sadd, "\(key) 1 2 3 4 5 6") }
            }
        }
    }

    private static func job(_ random: inout Numbers) -> RequestBatch {
        func pick(_ count: Int) -> Int { random.below(count) }
        let (key, other) = (["{a}", "{b}"][pick(2)] + "\(pick(2))", ["{a}", "{b}"][pick(2)] + "\(pick(2))")
        let start = pick(60)
        let some = start..<start + 1 + pick(20)
        switch pick(12) {
        case 0, 1: return .command(.rpush, "\(key)l \(members(some))")
        case 2: return .command(.lmove, "\(key)l \(other)l LEFT RIGHT", spansSlots: true)
        case 3: return .command(.lrange, "\(key)l 0 -1")
        case 4, 5: return .command(.zadd, "\(key)z \(members(some, scored: true))")
        case 6: return .command(.zunionstore, "\(key)z 1 \(other)z", spansSlots: true)
        case 7: return .command(.zpopmin, "\(key)z \(some.count)")
        case 8: return .command(.zmscore, "\(key)z \(members(some))")
        case 9: return RequestBatch { $0.expire(key + ["l", "z"][pick(2)], .after(milliseconds: 25)) }
        case 10: return RequestBatch { $0.increment(key) }
        default:
            return RequestBatch { batch in
                Array("\(key)l".utf8).withUnsafeBytes { source in
                    Array("\(other)l".utf8).withUnsafeBytes { batch.rename(source, to: $0, tag: 0) }
                }
                batch.makeLastSpanSlots()
            }
        }
    }

    @Test(arguments: 1...4 as ClosedRange<UInt64>) func `rounds give the replies of one group`(seed: UInt64) throws {
        var random = Numbers(seed: seed)
        let reference = RoundBench()
        addOtherTraffic()
        for store in shards.stores { store.change { $0.everyKeyIsCold = seed.isMultiple(of: 2) } }
        for _ in 0..<30 {
            let jobs = (0..<6).map { _ in Self.job(&random) }
            for (job, found) in zip(jobs, try shards.coordinate(jobs)) {
                var expected = try reference.execute(job)
                expected?.version = found?.version ?? 0
                try #require(found == expected)
            }
            for bench in [shards.bench, reference.bench] { bench.time += 10 }
        }
    }

    @Test func `a random pop removes the member that the job saw, and names the same key in every pass`() throws {
        try shards.write { $0 = .command(.sadd, "{a}pool \(Self.members(0..<40))") }
        addOtherTraffic()
        let runner = ClosureRunner { keys in
            let popped = keys.call(.command(.spop, "{a}pool")).drop { $0 != UInt8(ascii: "m") }
            for copy in 0..<8 {
                keys.call(RequestBatch { $0.increment(String(decoding: popped, as: UTF8.self) + "\(copy)") })
            }
            return Array(popped)
        }
        var popped: Set<[UInt8]?> = []
        for _ in 0..<40 {
            popped.insert(try shards.coordinate([program], runner: runner)[0]?.value)
            #expect(shards.passCount <= 4)
        }
        #expect(popped.count == 40)
    }

    /// Lets 10 ms pass before every step.
    private func addDelays() { shards.beforeStep = { $0.bench.time += 10 } }

    @Test func `a job's time is the one from which its keys expire in every shard`() throws {
        addDelays()
        let runner = ClosureRunner { keys in
            ["{a}k", "{b}k"].flatMap { key in
                keys.call(RequestBatch { $0.put(key, "1") })
                var life: UInt64 = 0
                RequestBatch { $0.expire(key, .after(milliseconds: 5_000)) }.bytes.withUnsafeBytes {
                    keys.serve($0) { life = $0.expiresAt - keys.time }
                }
                return "\(life) ".utf8
            }
        }
        #expect(try shards.coordinate([program], runner: runner)[0]?.value == Array("5000 5000 ".utf8))
    }

    @Test(arguments: [5, 15, 25, 35, 45] as [UInt64])
    func `keys that expire together are seen together, and only once each shard has logged that time`(
        life: UInt64
    ) throws {
        let end = shards.bench.time + life
        for key in ["{a}k", "{b}k"] {
            try shards.write { $0.put(key, "1") }
            try shards.write { $0.expire(key, .at(milliseconds: end)) }
        }
        addDelays()
        let runner = ClosureRunner { [stores = shards.stores] keys in
            let seen = ["{a}k", "{b}k"].flatMap { key in keys.call(RequestBatch { $0.get(key) }) }
            return seen.isEmpty && stores.contains { $0.mark.loggedTime < end } ? [0] : seen
        }
        let seen = try shards.coordinate([program], runner: runner)[0]?.value
        #expect(seen == (life > 20 ? Array("11".utf8) : []))
    }

    @Test func `a job that names its keys after the time ends`() throws {
        addDelays()
        let runner = ClosureRunner { keys in keys.call(RequestBatch { $0.increment("at:\(keys.time)") }) }
        try shards.coordinate([program], runner: runner)
        #expect(shards.passCount == 3)
    }

    @Test func `many members of a large collection take two passes, and few of its pages`() throws {
        try shards.write { $0 = .command(.zadd, "{a}z \(Self.members(0..<3_000, scored: true))") }
        try shards.coordinate([.command(.zadd, "{a}z \(Self.members(3_000..<3_020, scored: true))")])
        #expect(shards.passCount == 2 && shards.fetchedBytes < 100_000)
    }

    @Test(arguments: ["LEFT", "RIGHT"]) func `a backlog moves in few passes`(end: String) throws {
        try shards.write { $0 = .command(.rpush, "{a}l \(Self.members(0..<1_500))") }
        let runner = ClosureRunner { keys in
            let move = RequestBatch.command(.lmove, "{a}l {b}l \(end) LEFT", spansSlots: true)
            while keys.call(move).count > 1 {}
            return []
        }
        try shards.coordinate([program], runner: runner)
        #expect(shards.passCount <= 6)
        #expect(try CollectionResult(try #require(try shards.execute(.command(.llen, "{b}l")))) == .integer(1_500))
    }

    @Test func `a clean-up of more keys than one query holds takes two passes, and sees its own writes`() throws {
        for number in 0..<10 { try shards.write { $0.put("job:\(number * 1_000)", "1") } }
        let runner = ClosureRunner { keys in
            keys.call(RequestBatch { $0.put("job:1", "1") })
            let deleted = ([0] + (0..<10_000)).count { number in
                var isDeleted = false
                RequestBatch { $0.delete("job:\(number)") }.bytes.withUnsafeBytes {
                    keys.serve($0) { isDeleted = $0.outcome != .absent }
                }
                return isDeleted
            }
            return Array("\(deleted)".utf8)
        }
        #expect(try shards.coordinate([program], runner: runner)[0]?.value == Array("11".utf8))
        #expect(shards.passCount == 2)
    }

    @Test func `the end of a long queue is fetched with its lock`() throws {
        try shards.write { $0 = .command(.rpush, "{a}l \(Self.members(0..<1_000))") }
        for number in 0..<40 {
            try shards.coordinate([.command(.rpush, "{a}l \(Self.members(0..<3))")])
            #expect(shards.passCount == (number == 0 ? 2 : 1))
        }
    }

    @Test func `trimming a stream rarely costs a pass`() throws {
        let jobs = Array(
            repeating: RequestBatch.command(.xadd, "{a}x MAXLEN ~ 1000 * event completed id 123456"),
            count: 32
        )
        var passes: [Int] = []
        for _ in 0..<90 {
            try shards.coordinate(jobs)
            passes.append(shards.passCount)
        }
        #expect(passes.suffix(40).reduce(0, +) <= 44, "\(passes)")
    }

    @Test func `a listing stays fixed while other clients add keys`() throws {
        for number in 0..<400 { try shards.write { $0.put("key:\(number)", "1") } }
        var added = 0
        shards.beforeStep = { shards in
            added += 1
            if shards.passCount > 1 { try shards.write { $0.put("key:-\(added)", "1") } }
        }
        let runner = ClosureRunner { keys in
            var listed: [String] = []
            try? keys.visitKeys(in: KeyRange(start: [], end: nil), slots: nil) { key, _ in
                listed.append(String(decoding: key, as: UTF8.self))
                return true
            }
            for key in listed { keys.call(RequestBatch { $0.delete(key) }) }
            return Array("\(listed.count)".utf8)
        }
        #expect(try shards.coordinate([program], runner: runner)[0]?.value == Array("400".utf8))
        #expect(shards.passCount <= 4)
    }
}
