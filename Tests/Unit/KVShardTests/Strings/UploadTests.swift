import KVBase
import KVRequests
import Testing

@Suite struct UploadTests {
    private let bench = StringBench()
    private let value = pattern(1_500)

    private var uploadCount: Int {
        bench.store.rows.keys.count { $0.dropFirst().starts(with: Database.system.prefix) }
    }

    @Test func `a put takes over the pages without writing them again`() throws {
        let reference = try bench.upload(value, for: "key")
        let pages = bench.pages
        #expect(try bench.value("key") == nil)
        let answer = try bench.run { $0.put("key", bytes: reference, .none, .after(milliseconds: 9_000_000)) }[0]
        #expect(answer.reply.outcome == .done && answer.reply.expiresAt == 9_001_000)
        try bench.collectAndVerify()
        #expect(try bench.value("key") == value)
        #expect(bench.pages == pages && uploadCount == 0)
    }

    @Test func `the parts, the put and the removal may share an entry`() throws {
        let upload = TestUpload(value, for: "key")
        let answers = try bench.run { batch in
            batch.part(0..<700, of: upload)
            batch.part(700..<1_500, of: upload)
            batch.put("key", bytes: upload.reference)
            upload.key.withUnsafeBytes { batch.delete($0, tag: 0, flags: .blind) }
        }
        #expect(answers[2].reply.expiresAt == 0)
        try bench.collectAndVerify()
        #expect(try bench.value("key") == value)
    }

    @Test(arguments: [0, 5, 3_000])
    func `an append and a set range copy the upload, zeros included`(length: Int) throws {
        let (old, new) = (pattern(length, 7), [UInt8](repeating: 0, count: 100) + value)
        try bench.run { for key in ["a", "b"] where length > 0 { $0.put(key, bytes: old) } }
        let references = [try bench.upload(new, for: "a"), try bench.upload(new, for: "b", number: 1)]
        let answers = try bench.run {
            $0.append("a", bytes: references[0])
            $0.setRange("b", 3, bytes: references[1])
        }
        #expect(answers.map { Int($0.reply.integer) } == [length + 1_600, max(length, 1_603)])
        try bench.collectAndVerify()
        #expect(try bench.value("a") == old + new)
        #expect(try bench.value("b") == (old + [0, 0, 0]).prefix(3) + new + old.dropFirst(1_603))
        #expect(uploadCount == 0)
    }

    @Test func `repeated parts are harmless, and a gap is refused`() throws {
        let upload = TestUpload(value, for: "key")
        let ranges = [500..<1_000, 0..<500, 1_000..<1_500, 500..<1_000, 0..<500]
        let answers = try ranges.map { range in try bench.run { $0.part(range, of: upload) }[0] }
        #expect(answers.map(\.code) == [.conflict, nil, .conflict, nil, nil])
        #expect(try bench.run { $0.put("key", bytes: upload.reference) }[0].code == .conflict)
        try bench.run { $0.part(1_000..<1_500, of: upload) }
        try bench.run { $0.put("key", bytes: upload.reference) }
        #expect(try bench.value("key") == value)
    }

    @Test func `a part that arrives after the put leaves the value alone`() throws {
        let reference = try bench.upload(value, for: "key")
        try bench.run { $0.put("key", bytes: reference) }
        try bench.run { $0.setRange("key", 0, bytes: [0]) }
        try bench.run { $0.part(0..<512, of: TestUpload(value, for: "key")) }
        #expect(try bench.run { $0.put("key", bytes: reference) }[0].code == .conflict)
        #expect(try bench.value("key") == [0] + value.dropFirst())
    }

    @Test func `an abandoned upload expires, and its pages are collected once its key is removed`() throws {
        let reference = try bench.upload(value, for: "key")
        bench.warm.time += UploadedValue.lifeMilliseconds
        #expect(try bench.run { $0.put("key", bytes: reference) }[0].code == .conflict)
        try bench.run { batch in
            TestUpload(value, for: "key").key.withUnsafeBytes { batch.delete($0, tag: 0, flags: .blind) }
        }
        try bench.collectAndVerify()
        #expect(bench.store.rows.isEmpty)
    }

    @Test(arguments: [false, true]) func `FLUSHALL fails an upload instead of leaving holes`(isSameEntry: Bool) throws {
        let upload = TestUpload(value, for: "key")
        _ = try bench.upload(value, for: "key")
        if !isSameEntry { try bench.run { $0.clear(.all, Slot(rawValue: 0), tag: 0) } }
        let answers = try bench.run {
            if isSameEntry { $0.clear(.all, Slot(rawValue: 0), tag: 0) }
            $0.part(1_024..<1_500, of: upload)
            $0.put("key", bytes: upload.reference)
        }
        #expect(answers.suffix(2).map(\.code) == [.conflict, .conflict])
        #expect(try bench.value("key") == nil)
    }

    @Test func `a failed condition, a wrong type and a rollback keep the upload`() throws {
        let reference = try bench.upload(value, for: "{k}a")
        let answers = try bench.run { batch in
            batch.call(.sadd, "{k}set member")
            batch.put("{k}a", bytes: reference, .present)
            batch.append("{k}set", bytes: reference)
            batch.transaction(.allOrNothing) {
                $0.put("{k}b", bytes: reference)
                $0.increment("{k}b")
            }
            batch.put("{k}a", bytes: reference, .absent)
        }
        #expect(answers.map(\.reply.outcome) == [.result, .conditionFailed, .failed, .failed, .done])
        try bench.collectAndVerify()
        #expect(try bench.value("{k}a") == value && bench.value("{k}b") == nil)
    }

    @Test func `a lost upload undoes its whole transaction`() throws {
        let answers = try bench.run {
            $0.transaction {
                $0.put("{k}a", "short")
                $0.put("{k}b", bytes: TestUpload(value, for: "{k}b").reference)
            }
        }
        #expect(answers[0].code == .conflict && bench.store.rows.isEmpty)
    }

    @Test(arguments: [false, true])
    func `a lost upload undoes a transaction across slots`(usesCoordinator: Bool) throws {
        let rounds = RoundBench()
        let upload = TestUpload(value, for: "{b}long")
        var job = bench.batch {
            $0.put("{a}short", "value")
            $0.put("{b}long", bytes: upload.reference)
        }
        job.joinAcrossSlots(from: 0, tag: 0)
        func run() throws -> OwnedReply? { usesCoordinator ? try rounds.coordinate([job])[0] : try rounds.execute(job) }
        #expect(try run() == nil)
        #expect(try rounds.bench.get("{a}short", shard: 1)?.outcome == .absent)
        try rounds.write { $0 = bench.batch { $0.part(0..<1_500, of: upload) } }
        #expect(try run()?.outcome == .done)
        #expect(try rounds.bench.get("{b}long")?.value == value)
    }

    @Test func `a session answers a repeated write although the upload is gone`() throws {
        let reference = try bench.upload(value, for: "key")
        try bench.run { $0.openSession(7, lifeMilliseconds: 60_000, Slot(key: Array("key".utf8)), tag: 0) }
        for _ in 0..<2 {
            let answers = try bench.run {
                $0.append("key", bytes: reference)
                $0.putLastInSession(SessionStamp(session: 7, sequence: 1, lowestOutstanding: 0))
            }
            #expect(answers[0].reply.integer == 1_500)
        }
        #expect(try bench.value("key") == value)
    }

    @Test(arguments: [false, true])
    func `an idempotency key outlasts a lost upload, and recognizes the value`(isInTransaction: Bool) throws {
        func send(_ reference: [UInt8]) throws -> Answer {
            try bench.run {
                $0.append("key", bytes: reference)
                if isInTransaction { _ = $0.joinAsTransaction(from: 0, tag: 0) }
                $0.doLastOnce(token: [1], keepMilliseconds: 60_000)
            }[0]
        }
        #expect(try send(TestUpload(value, for: "key").reference).code == .conflict)
        let first = try send(bench.upload(value, for: "key", number: 1))
        bench.rules = StringRules(bytesMax: 1 << 20, countsLength: true)
        #expect(try first.code == nil && send(bench.upload(value, for: "key", number: 2)) == first)
        #expect(try send(bench.upload(pattern(1_500, 1), for: "key", number: 3)).code == .badRequest)
        #expect(try bench.value("key") == value)
    }

    @Test func `an idempotency key recognizes a retry with rules of a write without them`() throws {
        for rules in [nil, bench.rules] {
            bench.rules = rules
            let answers = try bench.run { batch in
                batch.append("key", "x")
                batch.doLastOnce(token: [1], keepMilliseconds: 60_000)
                batch.transaction { $0.append("other", "x") }
                batch.doLastOnce(token: [2], keepMilliseconds: 60_000)
            }
            #expect(answers.map(\.code) == [nil, nil])
        }
        #expect(try bench.value("key")?.count == 1 && bench.value("other")?.count == 1)
    }

    @Test func `an upload stops at the limit`() throws {
        bench.rules = StringRules(bytesMax: 1_024, pageSize: StringBench.smallPages)
        let upload = TestUpload(value, for: "key")
        #expect(try bench.run { $0.part(0..<1_024, of: upload) }[0].code == nil)
        #expect(try bench.run { $0.part(1_024..<1_025, of: upload) }[0].code == .tooLarge)
    }
}
