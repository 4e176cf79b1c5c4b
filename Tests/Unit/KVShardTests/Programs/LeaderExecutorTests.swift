import KVBase
import KVCollections
import KVRequests
import KVSimulation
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
    fileprivate func continueWithNextEntry(applied: LogIndex = 0) {
        _ = endRound()
        continueRound(EntryStamp(index: stamp.index + 1, term: stamp.term, time: stamp.time), applied: applied)
        dropAppliedRows()
    }
}

extension KeyEvents {
    /// The events that `EventDemand.changes` promises; the others appear only if a row happens to be known.
    fileprivate var sorted: [String] {
        var found: [String] = []
        visit { found.append("\($0.name) \(String(decoding: $1, as: UTF8.self))") }
        return found.filter { !$0.hasPrefix("new ") && !$0.hasPrefix("expired ") }.sorted()
    }
}

/// Two shards of group 1.
///
/// The first has the slots below 8,192, including tag `{b}`; the second has tag `{a}`.
private final class ExecutorHarness {
    let stores = [MemoryRowStore(), MemoryRowStore()]
    let bench: ApplyBench<MemoryRowStore>
    /// The owner of the second shard, by the shard map.
    var owner = (group: GroupID(1), epoch: Epoch(1))

    var limits = AtomicLimits()

    init(keepsHistory: Bool = false) {
        if keepsHistory { for store in stores { store.change { $0.mark.flags.insert(.keepsHistory) } } }
        bench = ApplyBench(stores)
    }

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
    func storeParts(
        on given: GroupTrial<MemoryRowStore>? = nil,
        _ fill: (inout RequestBatch) -> Void
    ) throws -> (answer: OwnedReply, payload: [UInt8]) {
        let trial = given ?? makeTrial()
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
    private let harness = ExecutorHarness()
    private let many = (0..<300).map { "m\($0)" }.joined(separator: " ")

    @Test func `a job does not inherit the callbacks of the job before it`() {
        struct Publisher: ProgramRunner {
            func run(_ program: UnsafeRawBufferPointer, on keys: any ProgramKeys) -> ProgramOutcome {
                ProgramOutcome(answer: [], isCommitted: true, afterCommit: [{}])
            }
        }
        var batch = RequestBatch()
        batch.program([1], key: .empty, tag: 0)
        let job = ExecutorJob(harness.makeTrial(), Publisher(), millisecondsAhead: 0)
        for _ in 0..<2 {
            _ = batch.bytes.withUnsafeBytes(job.run)
            #expect(job.afterCommit.count == 1)
        }
    }

    @Test(arguments: [0, 5] as [UInt64]) func `a call is answered and logged like its encoded request`(ahead: UInt64) {
        let commands: [(CollectionCommand, String)] = [
            (.hincrby, "{a}h n 2"), (.lpush, "{b}l x y"), (.rpop, "{b}l"), (.hget, "{a}h n"), (.rpop, "{b}none"),
        ]
        func run(asCalls: Bool) -> (replies: [OwnedReply], writes: [[UInt8]]) {
            let trial = harness.makeTrial()
            let job = ExecutorJob(trial, nil, millisecondsAhead: ahead)
            var replies: [OwnedReply] = []
            trial.beginJob()
            for (command, line) in commands {
                var (batch, encoded) = (RequestBatch(), [UInt8]())
                batch.collection(command, words(line), tag: 0, packedElementsMax: 9)
                for word in words(line) { encoded.append(lengthPrefixed: word) }
                (asCalls ? encoded : batch.bytes).withUnsafeBytes { bytes in
                    guard asCalls else { return job.serve(bytes) { replies.append(OwnedReply(copying: $0)) } }
                    let count = words(line).count
                    CollectionCall(command, count: count, encodedArguments: bytes, seed: 0, packedElementsMax: 9)
                        .map { job.serve(call: $0) { replies.append(OwnedReply(copying: $0)) } }
                }
            }
            return withExtendedLifetime(trial) { (replies, trial.writes.map { Array($0.request) }) }
        }
        let (called, decoded) = (run(asCalls: true), run(asCalls: false))
        #expect(called.replies.count == 5 && called.writes.count == 3)
        #expect(called.replies == decoded.replies && called.writes == decoded.writes)
    }

    @Test func `no shard shows an entry while another has no room for it`() throws {
        try harness.call(.sadd, "{a}from m")
        let payload = harness.decide { $0.across(.smove, "{a}from {b}to m") }.payload
        let entry = Entry(index: 2, term: 3, kind: .commands, time: 1_000, checksum: 0, payload: payload)
        let before = harness.stores.map(\.rows)
        for store in harness.stores {
            store.change { $0.isFull = true }
            _ = try harness.bench.applier.apply(entry, wantsReplies: true)
            #expect(harness.stores.map(\.rows) == before)
            store.change { $0.isFull = false }
        }
    }

    @Test func `a shard that recovers from further back repeats its part without the other shard`() throws {
        try harness.call(.sadd, "{a}set \(many)")
        harness.stores[0].flush()
        let payload = harness.decide { $0.across(.sunionstore, "{b}copy {a}set") }.payload
        try harness.bench.apply(payload)
        let index = harness.bench.index
        try harness.call(.spop, "{a}set 300")
        let recovered = [harness.stores[0].reopened(), harness.stores[1]]
        try ApplyBench(recovered).apply(payload, at: index)
        #expect(recovered[0].rows == harness.stores[0].rows && recovered[0].mark == harness.stores[0].mark)
        #expect(try harness.call(.scard, "{b}copy") == .integer(300))
    }

    @Test func `a command over several slots reports the expiry of the key that it replaces`() throws {
        try harness.call(.sadd, "{a}set m")
        try harness.run { $0.put("{b}old", "1", .none, .after(milliseconds: 5)) }
        harness.bench.time += 10
        harness.bench.applier.demand = [.changes, .expiries]
        try harness.run { $0.across(.sunionstore, "{b}old {a}set") }
        var found: [String] = []
        harness.bench.applier.takeEvents().visit { found.append("\($0.name) \(String(decoding: $1, as: UTF8.self))") }
        #expect(found.first == "expired {b}old")
        #expect(harness.bench.applier.expiredCount == 1)
    }

    @Test func `a collection from another shard never shares its id with a later one`() throws {
        for round in 0..<5 { try harness.call(.rpush, "{a}list \(round)") }
        try harness.call(.sadd, "{a}set \(many)")
        try harness.run { $0.across(.sunionstore, "{b}copy {a}set") }
        for round in 0..<12 { try harness.call(.sadd, "{b}other\(round) \(many) own") }
        #expect(harness.stores[0].rows.keys.count { $0[0] == CollectionFormat.headPrefix } == 13)
        #expect(try harness.call(.sismember, "{b}copy own") == .integer(0))
    }

    @Test(arguments: [3, 300]) func `RENAME takes a collection and its expiry to another shard`(count: Int) throws {
        try harness.call(.rpush, "{a}list " + (0..<count).map(String.init).joined(separator: " "))
        try harness.run { $0.expire("{a}list", .at(milliseconds: 9_000)) }
        let before = try harness.call(.lrange, "{a}list 0 -1")
        try harness.run {
            $0.rename("{a}list", "{b}list", [])
            $0.makeLastSpanSlots()
        }
        #expect(try harness.call(.lrange, "{b}list 0 -1") == before && harness.call(.llen, "{a}list") == .integer(0))
        #expect(try harness.run { $0.collection(.llen, words("{b}list"), tag: 0) }.expiresAt == 9_000)
    }

    @Test(arguments: [1, 2, 9]) func `keys are listed in order, with the changes of the round`(count: Int) throws {
        for key in ["1{a}", "2{b}", "4{a}", "5{b}", "6{a}"] { try harness.call(.sadd, "\(key) m") }
        let trial = harness.makeTrial()
        for line in ["3{b} m", "5{b} n", "7{a} m"] { _ = harness.decide(on: trial) { $0.across(.sadd, line) } }
        _ = harness.decide(on: trial) { $0.across(.srem, "4{a} m") }
        var listed: [[UInt8]] = []
        for page in 1...7 {
            try trial.visitKeys(in: KeyRange(start: listed.last.map { $0 + [0] } ?? [], end: nil), slots: nil) {
                key,
                _ in
                guard listed.count < page * count else { return false }
                listed.append(key)
                return true
            }
        }
        #expect(listed == words("1{a} 2{b} 3{b} 5{b} 6{a} 7{a}"))
        #expect(
            try trial.countKeys(of: .first, slots: nil).total == 6
                && trial.countKeys(of: .system, slots: nil).total == 0
        )
    }

    private func transfer(_ batch: inout RequestBatch, if condition: Condition) {
        Array("{a}guard".utf8).withUnsafeBytes { batch.check($0, condition, tag: 0) }
        batch.increment("{b}to")
        batch.increment("{a}from", -1)
        batch.joinAcrossSlots(from: 0, tag: 0)
    }

    @Test func `a condition on one shard decides the writes to both`() throws {
        let refused = harness.decide { transfer(&$0, if: .present) }
        #expect(try refused.answer.get().outcome == .conditionFailed && refused.payload.isEmpty)
        try harness.run { transfer(&$0, if: .absent) }
        #expect(try harness.bench.get("{b}to")?.value == Array("1".utf8))
        #expect(try harness.bench.get("{a}from", shard: 1)?.value == Array("-1".utf8))
    }

    @Test(arguments: [
        (GroupID(2), Epoch(1), "'{b}to' is in group 1 and '{a}from' is in group 2"), (GroupID(1), Epoch(2), "moving"),
    ])
    func `a key that the group does not serve undoes the earlier writes`(group: GroupID, epoch: Epoch, text: String) {
        harness.owner = (group, epoch)
        let (answer, payload) = harness.decide {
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
            try harness.run {
                $0.collection(.lmove, words("{a}from \(destination) LEFT RIGHT"), tag: 0)
                if destination == "{b}to" { $0.makeLastSpanSlots() }
                $0.claimLast(ClaimStamp(client: 7, sequence: sequence))
            }
        }
        func settle(_ sequence: UInt64) throws -> OwnedReply {
            try harness.run {
                $0.settle(
                    ClaimStamp(client: 7, sequence: sequence),
                    as: Reply(.absent),
                    in: Slot(key: words("a")[0]),
                    tag: 0
                )
            }
        }
        #expect(try claim(1).isEmptyHanded)
        try harness.call(.rpush, "{a}from x y z")
        for reply in [try claim(1), try claim(1), try settle(1)] {
            #expect(try CollectionResult(reply) == .bytes(words("x")[0]))
        }
        #expect(try [settle(2), claim(2), claim(1)].map(\.outcome) == [.absent, .absent, .absent])
        #expect(try CollectionResult(claim(3)) == .bytes(words("y")[0]))
        #expect(try harness.call(.llen, "{a}from") == .integer(1) && harness.call(.llen, destination) == .integer(2))
    }

    @Test func `an undone attempt keeps the writes before it, for the requests that follow`() throws {
        let trial = harness.makeTrial()
        var batch = RequestBatch()
        batch.increment("a")
        var sums: [Int64] = []
        trial.beginJob()
        for isKept in [true, false, true] {
            trial.attempt { batch.bytes.withUnsafeBytes { trial.run($0) { sums.append($0.integer) } } && isKept }
        }
        #expect(sums == [1, 2, 2] && trial.writes.count == 2 && trial.canContinue)
    }

    @Test(arguments: [0, 1, 40]) func `a continued trial answers as the replicas do, however far they lag`(
        lag: Int
    ) throws {
        let other = ExecutorHarness()
        for bench in [harness, other] { try bench.call(.rpush, "{a}list \(many)") }
        let trial = harness.makeTrial()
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
            let (answer, payload) = harness.decide(on: trial, fill)
            #expect(try answer.get().value == other.run(fill).value, "round \(round)")
            unapplied.append(payload)
            if unapplied.count > lag { try harness.bench.apply(unapplied.removeFirst()) }
            try #require(trial.canContinue)
            trial.continueWithNextEntry(applied: harness.bench.index)
        }
        for payload in unapplied { try harness.bench.apply(payload) }
        #expect(harness.stores.map(\.rows) == other.stores.map(\.rows))
    }

    @Test(arguments: [1, 3]) func `a series of rounds keeps only the rows of its latest entries`(lag: Int) throws {
        let trial = harness.makeTrial()
        var unapplied: [[UInt8]] = []
        for round in 0..<150 {
            var payload: [UInt8] = []
            // Each key changes in four successive rounds, and then never again.
            for number in 5 * round..<5 * round + 20 {
                let ran = harness.decide(on: trial) { $0.increment("{\(["a", "b"][number % 2])}\(number)") }
                try #require(ran.answer.get().integer == Int64(round - max(0, number / 5 - 3) + 1))
                payload = ran.payload
            }
            unapplied.append(payload)
            if unapplied.count > lag { try harness.bench.apply(unapplied.removeFirst()) }
            try #require(trial.canContinue && trial.rowCount < 200)
            trial.continueWithNextEntry(applied: harness.bench.index)
        }
    }

    @Test(arguments: [true, false])
    func `a continued trial knows the hash of the entry before it`(isDraw: Bool) throws {
        try harness.call(.sadd, "{a}set a b c d e f g h i j k l")
        let trial = harness.makeTrial()
        let first = harness.decide(on: trial) { $0.increment("{a}count") }.payload
        trial.continueWithNextEntry()
        let (answer, second) = harness.decide(on: trial) {
            $0.collection(isDraw ? .spop : .sadd, words(isDraw ? "{a}set 5" : "{a}set \(many)"), tag: 0)
        }
        try harness.bench.apply(first)
        #expect(try harness.bench.apply(second).first?.reply.value == answer.get().value)
    }

    @Test func `a continued trial that is logged in parts removes the members that it returned`() throws {
        try harness.call(.sadd, "{a}set \(many)")
        harness.limits.entryBytesMax = 0
        let trial = harness.makeTrial()
        let first = harness.decide(on: trial) { $0.increment("{a}count") }.payload
        trial.continueWithNextEntry()
        try harness.bench.apply(first)
        let (answer, last) = try harness.storeParts(on: trial) { $0.collection(.spop, words("{a}set 5"), tag: 0) }
        #expect(try harness.bench.apply(last).first?.reply.value == answer.value)
    }

    private func addRandomRequest(to batch: inout RequestBatch, _ below: (Int) -> Int) {
        func key(_ name: String) -> String { ["{a}", "{b}"][below(2)] + name + "\(below(2))" }
        switch below(13) {
        case 0: batch.put(key("text"), "\(below(9))", .none, below(2) == 0 ? .none : .after(milliseconds: 4))
        case 1: batch.increment(key("text"))
        case 2: batch.delete(key(["text", "list", "hash"][below(3)]))
        case 3: batch.get(key("text"))
        case 4: batch.collection(.rpush, words(key("list") + " " + (below(4) == 0 ? many : "x")), tag: 0)
        case 5: batch.collection(.lpop, words(key("list") + " \(below(40))"), tag: 0)
        case 6: batch.across(.rpoplpush, key("list") + " " + key("list"))
        case 7: batch.collection(.sadd, words(key("set") + " " + (below(4) == 0 ? many : "x")), tag: 0)
        case 8: batch.collection(.spop, words(key("set") + " \(below(40))"), tag: 0)
        case 9: batch.collection(.hincrby, words(key("hash") + " n 1"), tag: 0)
        case 10: batch.put(key("hash"), "no hash", .none, .after(milliseconds: 2))
        case 11: batch.expire(key("list"), .after(milliseconds: 9))
        default: batch.collection(.xadd, words(key("stream") + " MAXLEN 50 * f v"), tag: 0)
        }
    }

    @Test(arguments: 1...4 as ClosedRange<UInt64>)
    func `a leader that keeps the computed changes ends up like a replica that runs the commands`(seed: UInt64) throws {
        let (harness, replica) = (ExecutorHarness(keepsHistory: true), ExecutorHarness(keepsHistory: true))
        let random = SeededRandomness(seed: seed)
        func below(_ bound: Int) -> Int { Int(random.next() % UInt64(bound)) }
        for side in [harness, replica] {
            side.bench.applier.demand = seed.isMultiple(of: 2) ? .changes : []
        }
        var unapplied: [(payload: [UInt8], time: UInt64)] = []
        var (trial, time, keptCount) = (GroupTrial<MemoryRowStore>?.none, harness.bench.time, 0)
        func applyOldest() throws {
            let (payload, time) = unapplied.removeFirst()
            (harness.bench.time, replica.bench.time) = (time, time)
            let replies = [try harness.bench.apply(payload), try replica.bench.apply(payload)]
            try #require(harness.stores.map(\.mark) == replica.stores.map(\.mark))
            #expect(harness.stores.map(\.rows) == replica.stores.map(\.rows))
            #expect(harness.bench.applier.takeEvents().sorted == replica.bench.applier.takeEvents().sorted)
            // Only the placeholder is answered, so no command has run.
            #expect(replies[0] == replies[1].filter { $0.ordinal == 0 })
            keptCount += replies[1].count - 1
        }
        for _ in 0..<120 {
            time += UInt64(below(3))
            if let last = trial, last.canContinue, below(6) > 0 {
                let stamp = EntryStamp(index: last.stamp.index + 1, term: 3, time: time)
                last.continueRound(stamp, applied: harness.bench.index)
                last.dropAppliedRows()
            } else {
                while !unapplied.isEmpty { try applyOldest() }
                harness.bench.time = time
                trial = harness.makeTrial()
            }
            let round = try #require(trial)
            round.recordEvents(harness.bench.applier.demand)
            for _ in 0..<below(10) {
                round.attempt {
                    _ = harness.decide(on: round) { addRandomRequest(to: &$0, below) }
                    if below(12) == 0 { round.fail(ServiceError(.tooLarge, "on purpose")) }
                    return below(8) > 0
                }
            }
            var entry = EntryBuilder()
            entry.appendAdvanceTime(shard: ShardID(UInt32(below(2))), epoch: Epoch(1))
            for write in round.writes { entry.append(write.request, shard: write.shard, epoch: write.epoch) }
            for changes in round.endRound() { harness.bench.applier[changes.shard]?.expect(changes) }
            unapplied.append((entry.take(), time))
            while unapplied.count > below(5) { try applyOldest() }
        }
        #expect(keptCount > 150)
    }

    @Test(arguments: ["state", "events", "term"]) func `changes that were computed for another entry are ignored`(
        difference: String
    ) throws {
        let trial = harness.makeTrial()
        var payload = harness.decide(on: trial) { $0.increment("{b}count") }.payload
        for changes in trial.endRound() { harness.bench.applier[changes.shard]?.expect(changes) }
        if difference == "events" { harness.bench.applier.demand = .changes }
        if difference == "state" { try harness.bench.run { $0.increment("{b}count") } }
        if difference == "term" { payload = harness.bench.payload { $0.increment("{b}count", 7) } }
        let (index, term) = (harness.bench.index + 1, Term(difference == "term" ? 4 : 3))
        let entry = Entry(index: index, term: term, kind: .commands, time: 1_000, checksum: 0, payload: payload)
        _ = try harness.bench.applier.apply(entry, wantsReplies: true)
        #expect(harness.bench.answers().map(\.reply.integer) == [["state": 2, "events": 1, "term": 7][difference]])
    }

    @Test func `listeners for keyspace events do not use up a job's limit on reads`() throws {
        let keys = (0..<8).map { "{\(["a", "b"][$0 % 2])}\($0)" }
        for key in keys { try harness.run { $0.put(key, String(repeating: "x", count: 50_000)) } }
        harness.limits.readBytesMax = 100_000
        let trial = harness.makeTrial()
        trial.recordEvents([.changes, .newKeys, .expiries])
        let (answer, _) = harness.decide(on: trial) { batch in
            for key in keys { batch.put(key, "short") }
            batch.joinAcrossSlots(from: 0, tag: 0)
        }
        #expect(throws: Never.self) { try answer.get() }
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
    private let harness = ExecutorHarness()
    private let many = (0..<300).map { "m\($0)" }.joined(separator: " ")

    private func rename(_ batch: inout RequestBatch) {
        batch.rename("{a}key", "{b}key", [])
        batch.makeLastSpanSlots()
    }

    @Test func `parts change no key, survive a restart, and leave no rows behind`() throws {
        try harness.call(.sadd, "{a}key \(many)")
        (harness.limits.entryBytesMax, harness.limits.partBytes) = (500, 100)
        let last = try harness.storeParts(rename).payload
        #expect(try harness.call(.scard, "{a}key") == .integer(300) && harness.call(.scard, "{b}key") == .integer(0))
        harness.stores[0].flush()
        try harness.bench.apply(last)
        let recovered = [harness.stores[0].reopened(), harness.stores[1]]
        try ApplyBench(recovered).apply(last, at: harness.bench.index)
        #expect(recovered[0].rows == harness.stores[0].rows && recovered[0].mark == harness.stores[0].mark)
        #expect(try harness.call(.scard, "{a}key") == .integer(0) && harness.call(.scard, "{b}key") == .integer(300))
        #expect(
            Set(harness.stores[0].rows.keys.compactMap { $0.withUnsafeBytes(PageKey.init(rowKey:))?.id }).count == 1
        )
    }

    @Test func `the collector removes parts that never ran, even those applied after its search`() throws {
        (harness.limits.entryBytesMax, harness.limits.partBytes) = (0, 100)
        let trial = harness.makeTrial()
        _ = try harness.decide(on: trial) { $0.put("{b}key", String(repeating: "x", count: 500)) }.answer.get()
        var (parted, collector, removal) = (trial.takeParts(), Collector(), EntryBuilder())
        var orphans: [Collector.Orphan] = []
        while let part = parted.nextPart(applied: harness.bench.index) {
            try harness.bench.apply(part)
            parted.partProposed()
            if orphans.isEmpty { orphans = try collector.step(harness.bench.applier.shards[0].pin()) }
        }
        func pageCount() -> Int {
            harness.stores[0].rows.keys.compactMap { $0.withUnsafeBytes(PageKey.init(rowKey:)) }.count
        }
        #expect(pageCount() > 5)
        removal.append(try #require(orphans.first), shard: ShardID(0), epoch: Epoch(1))
        try harness.bench.apply(removal.take())
        #expect(pageCount() == 0)
    }

    @Test func `replicas pop the members that the leader executor returned`() throws {
        try harness.call(.sadd, "{a}key \(many)")
        harness.limits.entryBytesMax = 0
        let (answer, last) = try harness.storeParts { $0.collection(.spop, words("{a}key 20"), tag: 0) }
        #expect(try harness.bench.apply(last).first?.reply.value == answer.value)
    }

    @Test func `short commands may rewrite more than one entry allows, up to the setting`() throws {
        try harness.run { $0.put("{b}key", String(repeating: "x", count: 1 << 20)) }
        harness.limits.bytesMax = 4 << 20
        func grow(_ batch: inout RequestBatch) {
            for round: UInt64 in 1...17 { batch.expire("{b}key", .at(milliseconds: 9_000 + round)) }
            batch.joinAcrossSlots(from: 0, tag: 0)
        }
        let refusal = #expect(throws: ServiceError.self) { try harness.run(grow) }
        #expect(refusal?.message.contains("limits.atomic_bytes") == true)
        harness.limits.bytesMax = 64 << 20
        try harness.bench.apply(try harness.storeParts(grow).payload)
        #expect(try harness.bench.get("{b}key")?.expiresAt == 9_017)
    }

    @Test(arguments: [CollectionCommand.hset, .zadd, .sadd, .rpush])
    func `RENAME copies every page, and reads little more`(command: CollectionCommand) throws {
        let pairs = (0..<400).map { "\($0) \($0)" + String(repeating: "x", count: $0 % 4 * 200) }
        try harness.call(command, "{a}key " + pairs.joined(separator: " "))
        harness.limits.readBytesMax = 10_000
        let refusal = #expect(throws: ServiceError.self) { try harness.run(rename) }
        #expect(refusal?.message.contains("limits.atomic_read_bytes") == true)
        harness.limits.readBytesMax = 800_000
        try harness.run(rename)
        let (trial, key) = (harness.makeTrial(), Array("{b}key".utf8)[...])
        let pages = try CollectionEngine.verify(try #require(try trial.row(of: key)), of: key, on: trial)
        #expect(pages.count == harness.stores[0].rows.count - 1 && pages.count == harness.stores[1].rows.count)
    }

    @Test func `only an allowance in the entry lets it pass the fixed limits`() throws {
        try harness.run { $0.put("{b}key", String(repeating: "x", count: 1 << 20)) }
        func grow(allowing bytes: Int?) throws -> ServiceError.Code? {
            var (batch, entry) = (RequestBatch(), EntryBuilder())
            for round: UInt64 in 1...17 { batch.expire("{b}key", .at(milliseconds: 9_000 + round)) }
            _ = batch.joinAsTransaction(from: 0, tag: 0)
            entry.append(batch.items[0], of: batch, shard: ShardID(0), epoch: Epoch(1))
            if let bytes {
                harness.limits.bytesMax = bytes
                entry.appendAllowance(harness.limits)
            }
            return try harness.bench.apply(entry.take()).first?.code
        }
        #expect(try [8 << 20, 9 << 20, nil].map(grow) == [.overloaded, nil, .overloaded])
    }

    @Test func `puts still fit after other commands have used up the allowance`() throws {
        let value = String(repeating: "x", count: 1 << 20)
        try harness.run { $0.put("{b}key", value) }
        var (batch, entry) = (RequestBatch(), EntryBuilder())
        for round: UInt64 in 1...50 { batch.expire("{b}key", .at(milliseconds: 9_000 + round)) }
        for key in ["{b}one", "{b}two"] { batch.put(key, value) }
        for item in batch.items { entry.append(item, of: batch, shard: ShardID(0), epoch: Epoch(1)) }
        harness.limits.bytesMax = 25 << 20
        entry.appendAllowance(harness.limits)
        #expect(try harness.bench.apply(entry.take()).suffix(3).map(\.code) == [.overloaded, nil, nil])
    }
}
