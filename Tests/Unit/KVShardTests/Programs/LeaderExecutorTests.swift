import KVBase
import KVCollections
import KVRequests
import Testing

@testable import KVShard

private func words(_ line: String) -> [[UInt8]] { line.split(separator: " ").map { Array($0.utf8) } }

extension RequestBatch {
    fileprivate mutating func across(_ command: CollectionCommand, _ line: String) {
        collection(command, words(line), tag: 0)
        makeLastSpanSlots()
    }
}

extension GroupTrial {
    fileprivate func continueWithNextEntry() {
        continueRound(EntryStamp(index: stamp.index + 1, term: stamp.term, time: stamp.time))
    }
}

/// Two shards of group 1.
///
/// The first has the slots below 8,192, including tag `{b}`; the second has tag `{a}`.
private final class ExecutorBench {
    let stores = [MemoryRowStore(), MemoryRowStore()]
    let bench: ApplyBench<MemoryRowStore>
    /// The owner of the second shard, by the shard map.
    var owner = (group: GroupID(1), epoch: Epoch(1))

    var limits = AtomicLimits()

    init() { bench = ApplyBench(stores) }

    static func shard(_ slot: Slot) -> ShardID { ShardID(UInt32(slot.rawValue / 8_192)) }

    func makeTrial() -> GroupTrial<MemoryRowStore> {
        let seeds = Dictionary(uniqueKeysWithValues: bench.applier.shards.map { ($0.shard, $0.seed) })
        let locate: ShardLocator = { [owner] slot in
            Self.shard(slot) == ShardID(0) ? (ShardID(0), GroupID(1), Epoch(1)) : (ShardID(1), owner.group, owner.epoch)
        }
        return GroupTrial(
            GroupID(1),
            seeds,
            locate,
            EntryStamp(index: bench.index + 1, term: 3, time: bench.time),
            limits: limits
        )
    }

    /// Runs one request in the leader executor; returns its reply and the unapplied payload of its writes.
    func decide(
        on given: GroupTrial<MemoryRowStore>? = nil,
        _ fill: (inout RequestBatch) -> Void
    ) -> (answer: Result<OwnedReply, ServiceError>, payload: [UInt8]) {
        var (batch, entry) = (RequestBatch(), EntryBuilder())
        let trial = given ?? makeTrial()
        fill(&batch)
        let answer = batch.bytes.withUnsafeBytes(ExecutorJob(trial, nil, millisecondsAhead: 0).run)
        for write in trial.writes { entry.append(write.request, shard: write.shard, epoch: write.epoch) }
        return (answer, entry.take())
    }

    @discardableResult
    func run(_ fill: (inout RequestBatch) -> Void) throws -> OwnedReply {
        let (answer, payload) = decide(fill)
        try bench.apply(payload)
        return try answer.get()
    }

    /// Runs a request that is logged in parts, and applies the parts; returns its reply and the unapplied last entry.
    func storeParts(_ fill: (inout RequestBatch) -> Void) throws -> (answer: OwnedReply, payload: [UInt8]) {
        let trial = makeTrial()
        let answer = try decide(on: trial, fill).answer.get()
        try #require(trial.needsParts)
        var (parted, last) = (trial.takeParts(), EntryBuilder())
        while let part = parted.nextPart(applied: bench.index) {
            try bench.apply(part)
            parted.partProposed()
        }
        parted.finish(&last)
        return (answer, last.take())
    }

    @discardableResult
    func call(_ command: CollectionCommand, _ line: String) throws -> CollectionResult {
        try CollectionResult(try run { $0.collection(command, words(line), tag: 0) })
    }
}

@Suite struct `the leader executor` {
    private let executor = ExecutorBench()
    private let many = (0..<300).map { "m\($0)" }.joined(separator: " ")

    @Test func `no shard shows an entry while another has no room for it`() throws {
        try executor.call(.sadd, "{a}from m")
        let payload = executor.decide { $0.across(.smove, "{a}from {b}to m") }.payload
        let entry = Entry(index: 2, term: 3, kind: .commands, time: 1_000, checksum: 0, payload: payload)
        let before = executor.stores.map(\.rows)
        for store in executor.stores {
            store.change { $0.isFull = true }
            _ = try executor.bench.applier.apply(entry, wantsReplies: true)
            #expect(executor.stores.map(\.rows) == before)
            store.change { $0.isFull = false }
        }
    }

    @Test func `a shard that recovers from further back repeats its part without the other shard`() throws {
        try executor.call(.sadd, "{a}set \(many)")
        executor.stores[0].flush()
        let payload = executor.decide { $0.across(.sunionstore, "{b}copy {a}set") }.payload
        try executor.bench.apply(payload)
        let index = executor.bench.index
        try executor.call(.spop, "{a}set 300")
        let recovered = [executor.stores[0].reopened(), executor.stores[1]]
        try ApplyBench(recovered).apply(payload, at: index)
        #expect(recovered[0].rows == executor.stores[0].rows && recovered[0].mark == executor.stores[0].mark)
        #expect(try executor.call(.scard, "{b}copy") == .integer(300))
    }

    @Test func `a command over several slots reports the expiry of the key that it replaces`() throws {
        try executor.call(.sadd, "{a}set m")
        try executor.run { $0.put("{b}old", "1", .none, .after(milliseconds: 5)) }
        executor.bench.time += 10
        executor.bench.applier.demand = [.changes, .expiries]
        try executor.run { $0.across(.sunionstore, "{b}old {a}set") }
        var found: [String] = []
        executor.bench.applier.takeEvents().visit { found.append("\($0.name) \(String(decoding: $1, as: UTF8.self))") }
        #expect(found.first == "expired {b}old")
        #expect(executor.bench.applier.expiredCount == 1)
    }

    @Test func `a collection from another shard never shares its id with a later one`() throws {
        for round in 0..<5 { try executor.call(.rpush, "{a}list \(round)") }
        try executor.call(.sadd, "{a}set \(many)")
        try executor.run { $0.across(.sunionstore, "{b}copy {a}set") }
        for round in 0..<12 { try executor.call(.sadd, "{b}other\(round) \(many) own") }
        #expect(executor.stores[0].rows.keys.count { $0[0] == CollectionFormat.headPrefix } == 13)
        #expect(try executor.call(.sismember, "{b}copy own") == .integer(0))
    }

    @Test(arguments: [3, 300]) func `RENAME takes a collection and its expiry to another shard`(count: Int) throws {
        try executor.call(.rpush, "{a}list " + (0..<count).map(String.init).joined(separator: " "))
        try executor.run { $0.expire("{a}list", .at(milliseconds: 9_000)) }
        let before = try executor.call(.lrange, "{a}list 0 -1")
        try executor.run {
            $0.rename("{a}list", "{b}list", [])
            $0.makeLastSpanSlots()
        }
        #expect(try executor.call(.lrange, "{b}list 0 -1") == before && executor.call(.llen, "{a}list") == .integer(0))
        #expect(try executor.run { $0.collection(.llen, words("{b}list"), tag: 0) }.expiresAt == 9_000)
    }

    @Test(arguments: [1, 2, 9]) func `keys are listed in order, with the changes of the round`(count: Int) throws {
        for key in ["1{a}", "2{b}", "4{a}", "5{b}", "6{a}"] { try executor.call(.sadd, "\(key) m") }
        let trial = executor.makeTrial()
        for line in ["3{b} m", "5{b} n", "7{a} m"] { _ = executor.decide(on: trial) { $0.across(.sadd, line) } }
        _ = executor.decide(on: trial) { $0.across(.srem, "4{a} m") }
        var listed: [[UInt8]] = []
        for page in 1...7 {
            try trial.visitKeys(in: KeyRange(start: listed.last.map { $0 + [0] } ?? [], end: nil)) { key, _ in
                guard listed.count < page * count else { return false }
                listed.append(key)
                return true
            }
        }
        #expect(listed == words("1{a} 2{b} 3{b} 5{b} 6{a} 7{a}"))
    }

    private func transfer(_ batch: inout RequestBatch, if condition: Condition) {
        Array("{a}guard".utf8).withUnsafeBytes { batch.check($0, condition, tag: 0) }
        batch.increment("{b}to")
        batch.increment("{a}from", -1)
        batch.joinAcrossSlots(from: 0, tag: 0)
    }

    @Test func `a condition on one shard decides the writes to both`() throws {
        let refused = executor.decide { transfer(&$0, if: .present) }
        #expect(try refused.answer.get().outcome == .conditionFailed && refused.payload.isEmpty)
        try executor.run { transfer(&$0, if: .absent) }
        #expect(try executor.bench.get("{b}to")?.value == Array("1".utf8))
        #expect(try executor.bench.get("{a}from", shard: 1)?.value == Array("-1".utf8))
    }

    @Test(arguments: [
        (GroupID(2), Epoch(1), "'{b}to' is in group 1 and '{a}from' is in group 2"), (GroupID(1), Epoch(2), "moving"),
    ])
    func `a key that the group does not serve undoes the earlier writes`(group: GroupID, epoch: Epoch, text: String) {
        executor.owner = (group, epoch)
        let (answer, payload) = executor.decide {
            $0.increment("{b}to")
            $0.increment("{a}from")
            $0.joinAcrossSlots(from: 0, tag: 0)
        }
        #expect(#expect(throws: ServiceError.self) { try answer.get() }?.message.contains(text) == true)
        #expect(payload.isEmpty)
    }

    @Test(arguments: ["{a}to", "{b}to"]) func `a claim takes one element, however often it is sent`(
        destination: String
    ) throws {
        func claim(_ sequence: UInt64) throws -> OwnedReply {
            try executor.run {
                $0.collection(.lmove, words("{a}from \(destination) LEFT RIGHT"), tag: 0)
                if destination == "{b}to" { $0.makeLastSpanSlots() }
                $0.claimLast(ClaimStamp(client: 7, sequence: sequence))
            }
        }
        func settle(_ sequence: UInt64) throws -> OwnedReply {
            try executor.run {
                $0.settle(
                    ClaimStamp(client: 7, sequence: sequence),
                    as: Reply(.absent),
                    in: Slot(key: words("a")[0]),
                    tag: 0
                )
            }
        }
        #expect(try claim(1).isEmptyHanded)
        try executor.call(.rpush, "{a}from x y z")
        for reply in [try claim(1), try claim(1), try settle(1)] {
            #expect(try CollectionResult(reply) == .bytes(words("x")[0]))
        }
        #expect(try [settle(2), claim(2), claim(1)].map(\.outcome) == [.absent, .absent, .absent])
        #expect(try CollectionResult(claim(3)) == .bytes(words("y")[0]))
        #expect(try executor.call(.llen, "{a}from") == .integer(1) && executor.call(.llen, destination) == .integer(2))
    }

    @Test func `an undone attempt keeps the writes before it, for the requests that follow`() throws {
        let trial = executor.makeTrial()
        var batch = RequestBatch()
        batch.increment("a")
        var sums: [Int64] = []
        trial.beginJob()
        for isKept in [true, false, true] {
            trial.attempt { batch.bytes.withUnsafeBytes { trial.run($0) { sums.append($0.integer) } } && isKept }
        }
        #expect(sums == [1, 2, 2] && trial.writes.count == 2 && !trial.canContinue)
    }

    @Test(arguments: [0, 1, 40]) func `a continued trial answers as the replicas do, however far they lag`(
        lag: Int
    ) throws {
        let other = ExecutorBench()
        for bench in [executor, other] { try bench.call(.rpush, "{a}list \(many)") }
        let trial = executor.makeTrial()
        var unapplied: [[UInt8]] = []
        for round in 0..<40 {
            func fill(_ batch: inout RequestBatch) {
                switch round % 4 {
                case 0: batch.across(.rpoplpush, "{a}list {b}taken")
                case 1: batch.collection(.ltrim, words("{a}list 20 -1"), tag: 0)
                case 2: batch.collection(.rpush, words("{b}taken r\(round)"), tag: 0)
                default: batch.collection(.lrange, words(round % 8 == 3 ? "{a}list 0 -1" : "{b}taken 0 -1"), tag: 0)
                }
            }
            let (answer, payload) = executor.decide(on: trial, fill)
            #expect(try answer.get().value == other.run(fill).value, "round \(round)")
            unapplied.append(payload)
            if unapplied.count > lag { try executor.bench.apply(unapplied.removeFirst()) }
            try #require(trial.canContinue)
            trial.continueWithNextEntry()
        }
        for payload in unapplied { try executor.bench.apply(payload) }
        #expect(executor.stores.map(\.rows) == other.stores.map(\.rows))
    }

    @Test(arguments: [true, false])
    func `a continued trial hands back a change that depends on the hash of the last entry`(isDraw: Bool) throws {
        try executor.call(.sadd, "{a}set x y z")
        let trial = executor.makeTrial()
        _ = executor.decide(on: trial) { $0.increment("{a}count") }
        trial.continueWithNextEntry()
        let (answer, payload) = executor.decide(on: trial) {
            $0.collection(isDraw ? .spop : .sadd, words(isDraw ? "{a}set" : "{a}set \(many)"), tag: 0)
        }
        #expect((try? answer.get()) == nil && payload.isEmpty && trial.needsAppliedState && !trial.canContinue)
    }

    @Test func `requests that span slots nest only two levels deep`() {
        var batch = RequestBatch()
        batch.across(.sinter, "a b")
        for isValid in [true, false] {
            batch.joinAcrossSlots(from: 0, tag: 0)
            #expect(batch.bytes.withUnsafeBytes { (try? Request($0)) != nil } == isValid)
        }
    }
}

@Suite struct `large writes in the leader executor` {
    private let executor = ExecutorBench()
    private let many = (0..<300).map { "m\($0)" }.joined(separator: " ")

    private func rename(_ batch: inout RequestBatch) {
        batch.rename("{a}key", "{b}key", [])
        batch.makeLastSpanSlots()
    }

    @Test func `parts change no key, survive a restart, and leave no rows behind`() throws {
        try executor.call(.sadd, "{a}key \(many)")
        (executor.limits.entryBytesMax, executor.limits.partBytes) = (500, 100)
        let last = try executor.storeParts(rename).payload
        #expect(try executor.call(.scard, "{a}key") == .integer(300) && executor.call(.scard, "{b}key") == .integer(0))
        executor.stores[0].flush()
        try executor.bench.apply(last)
        let recovered = [executor.stores[0].reopened(), executor.stores[1]]
        try ApplyBench(recovered).apply(last, at: executor.bench.index)
        #expect(recovered[0].rows == executor.stores[0].rows && recovered[0].mark == executor.stores[0].mark)
        #expect(try executor.call(.scard, "{a}key") == .integer(0) && executor.call(.scard, "{b}key") == .integer(300))
        #expect(
            Set(executor.stores[0].rows.keys.compactMap { $0.withUnsafeBytes(PageKey.init(rowKey:))?.id }).count == 1
        )
    }

    @Test func `the collector finds parts that never ran`() throws {
        executor.limits.entryBytesMax = 0
        _ = try executor.storeParts { $0.increment("{b}count") }
        var collector = Collector()
        #expect(try collector.round(executor.bench.applier.shards[0].pin()).map(\.pages?.count) == [1])
    }

    @Test func `replicas pop the members that the leader executor returned`() throws {
        try executor.call(.sadd, "{a}key \(many)")
        executor.limits.entryBytesMax = 0
        let (answer, last) = try executor.storeParts { $0.collection(.spop, words("{a}key 20"), tag: 0) }
        #expect(try executor.bench.apply(last).first?.reply.value == answer.value)
    }

    @Test func `short commands may rewrite more than one entry allows, up to the setting`() throws {
        try executor.run { $0.put("{b}key", String(repeating: "x", count: 1 << 20)) }
        executor.limits.bytesMax = 4 << 20
        func grow(_ batch: inout RequestBatch) {
            for round: UInt64 in 1...17 { batch.expire("{b}key", .at(milliseconds: 9_000 + round)) }
            batch.joinAcrossSlots(from: 0, tag: 0)
        }
        let refusal = #expect(throws: ServiceError.self) { try executor.run(grow) }
        #expect(refusal?.message.contains("limits.atomic_bytes") == true)
        executor.limits.bytesMax = 64 << 20
        try executor.bench.apply(try executor.storeParts(grow).payload)
        #expect(try executor.bench.get("{b}key")?.expiresAt == 9_017)
    }

    @Test(arguments: [CollectionCommand.hset, .zadd, .sadd, .rpush])
    func `RENAME copies every page, and reads little more`(command: CollectionCommand) throws {
        let pairs = (0..<400).map { "\($0) \($0)" + String(repeating: "x", count: $0 % 4 * 200) }
        try executor.call(command, "{a}key " + pairs.joined(separator: " "))
        executor.limits.readBytesMax = 10_000
        let refusal = #expect(throws: ServiceError.self) { try executor.run(rename) }
        #expect(refusal?.message.contains("limits.atomic_read_bytes") == true)
        executor.limits.readBytesMax = 800_000
        try executor.run(rename)
        let (trial, key) = (executor.makeTrial(), Array("{b}key".utf8)[...])
        let pages = try CollectionEngine.verify(try #require(try trial.row(of: key)), of: key, on: trial)
        #expect(pages.count == executor.stores[0].rows.count - 1 && pages.count == executor.stores[1].rows.count)
    }

    @Test func `only an allowance in the entry lets it pass the fixed limits`() throws {
        try executor.run { $0.put("{b}key", String(repeating: "x", count: 1 << 20)) }
        func grow(allowing bytes: Int?) throws -> ServiceError.Code? {
            var (batch, entry) = (RequestBatch(), EntryBuilder())
            for round: UInt64 in 1...17 { batch.expire("{b}key", .at(milliseconds: 9_000 + round)) }
            _ = batch.joinAsTransaction(from: 0, tag: 0)
            entry.append(batch.items[0], of: batch, shard: ShardID(0), epoch: Epoch(1))
            if let bytes {
                executor.limits.bytesMax = bytes
                entry.appendAllowance(executor.limits)
            }
            return try executor.bench.apply(entry.take()).first?.code
        }
        #expect(try [8 << 20, 9 << 20, nil].map(grow) == [.overloaded, nil, .overloaded])
    }

    @Test func `puts still fit after other commands have used up the allowance`() throws {
        let value = String(repeating: "x", count: 1 << 20)
        try executor.run { $0.put("{b}key", value) }
        var (batch, entry) = (RequestBatch(), EntryBuilder())
        for round: UInt64 in 1...50 { batch.expire("{b}key", .at(milliseconds: 9_000 + round)) }
        for key in ["{b}one", "{b}two"] { batch.put(key, value) }
        for item in batch.items { entry.append(item, of: batch, shard: ShardID(0), epoch: Epoch(1)) }
        executor.limits.bytesMax = 25 << 20
        entry.appendAllowance(executor.limits)
        #expect(try executor.bench.apply(entry.take()).suffix(3).map(\.code) == [.overloaded, nil, nil])
    }
}
