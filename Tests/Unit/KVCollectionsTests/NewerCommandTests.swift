import KVCollections
import KVFakeService
import KVRequests
import Testing

/// The commands of Redis 8 and Valkey 9; Tests/Fixtures/redis-examples.txt covers their replies.
@Suite struct NewerCommandTests {
    private let run = MemoryKeyspace()

    @Test(arguments: [(1, 128), (2, 2)] as [(UInt64, Int)])
    func `HGETDEL, HGETEX and HSETEX behave like their model`(seed: UInt64, packedElementsMax: Int) throws {
        let run = MemoryKeyspace(packedElementsMax: packedElementsMax, hasTinyPages: true)
        var random = SeededGenerator(state: seed)
        var model: [String: (value: String, expiresAt: UInt64)] = [:]
        for step in 0..<1_500 {
            run.advance(milliseconds: 1)
            let now = run.context.time
            model = model.filter { $0.value.expiresAt > now }
            let names = (0...random.below(3)).map { _ in "f\(random.below(30))" }
            let (life, kind) = (random.below(80), random.below(4))
            // A few values are long enough to get a page of their own.
            let value = "v\(step)" + String(repeating: "x", count: random.below(12) == 0 ? 600 : 0)
            let expiries: [[String]] = [[], ["PX", "\(life)"], ["PXAT", "\(now + UInt64(life))"], ["PERSIST"]]
            var expiry = expiries[kind]
            let fields = ["FIELDS", "\(names.count)"]
            func apply(_ name: String, _ value: String, keeps: Bool) {
                let moment = kind == 1 || kind == 2 ? now + UInt64(life) : keeps ? model[name]?.expiresAt ?? .max : .max
                model[name] = moment > now ? (value, moment) : nil
            }
            switch random.below(4) {
            case 0:
                let expected = names.map { model.removeValue(forKey: $0)?.value }
                #expect(try run.run(.hgetdel, words: ["h"] + fields + names).values?.map(\.text) == expected)
            case 1:
                let expected = names.map { name in
                    let old = model[name]?.value
                    if let old { apply(name, old, keeps: kind == 0) }
                    return old
                }
                #expect(try run.run(.hgetex, words: ["h"] + expiry + fields + names).values?.map(\.text) == expected)
            default:
                if kind == 3 { expiry = ["KEEPTTL"] }
                let condition: [String] = [[], [], ["FNX"], ["FXX"]][random.below(4)]
                let holds = condition.isEmpty || names.allSatisfy { (model[$0] != nil) == (condition == ["FXX"]) }
                let words = ["h"] + condition + expiry + fields + names.flatMap { [$0, value] }
                #expect(try run.run(.hsetex, words: words).number == (holds ? 1 : 0))
                for name in names where holds { apply(name, value, keeps: kind == 3) }
            }
            let length = try run(.hlen, "h").number
            try #require(length == model.count, "seed \(seed), step \(step)")
        }
        try run.verify()
    }

    /// The expected digests come from redis-server 8.8.
    @Test(arguments: [
        (0, "2d06800538d394c2"), (3, "75920d64d617a183"), (14, "0c23ce30d0c99bf4"), (16, "df76ff0d7f0d9edf"),
        (200, "50ef124fb1e4de53"), (5000, "8d8567cbc9ee3d90"),
    ])
    func `DIGEST is XXH3 at every class of lengths`(length: Int, digest: String) throws {
        try run(.setIf, "k", "IFNE", "", String(repeating: "x", count: length), "none", 0)
        #expect(try run(.digest, "k").text == digest)
    }

    @Test func `ACKED trims behind thousands of pending entries`() throws {
        for id in 1...3_000 { try run(.xadd, "s", id, "f", "v") }
        try run(.xgroupCreate, "s", "g", 0)
        try run(.xreadgroup, "GROUP", "g", "c", "COUNT", 2_990, "STREAMS", "s", ">")
        try run(.xack, "s", "g", 1_024, 1_025, 2_500, 2_990)
        #expect(try run(.xtrimWithPolicy, "s", "MAXLEN", 2_997, "ACKED").number == 3)
        #expect(try run(.xdel, "s", 1_024, 1_025, 2_500).number == 0)
        #expect(try run(.xtrimWithPolicy, "s", "MAXLEN", "~", 0, "LIMIT", 2_000, "DELREF").number == 2_000)
        #expect(try run(.xpending, "s", "g").values?.first?.number == 986)
        try run.verify()
    }

    @Test func `the logged forms of older commands still refuse the newer options`() throws {
        try run(.zadd, "z", 1, "m")
        #expect(throws: ServiceError(.badRequest, "syntax error")) { try run(.zscan, "z", 0, "NOSCORES") }
        #expect(throws: ServiceError(.badRequest, "syntax error")) { try run(.xtrim, "s", "MAXLEN", 0, "ACKED") }
        #expect(throws: ServiceError(.badRequest, "Invalid stream ID specified as stream command argument")) {
            try run(.xadd, "s", "ACKED", "*", "f", "v")
        }
    }

    /// The expected events come from redis-server 8.8.
    @Test(
        arguments: [
            (.hsetex, "n EX 9 FIELDS 1 a 1", "new hset hexpire"), (.hsetex, "h EX 0 FIELDS 1 a 1", "hset hdel del"),
            (.hsetex, "h FNX FIELDS 1 a 1", ""), (.hgetex, "h EX 9 FIELDS 1 a", "hexpire"),
            (.hgetex, "h PERSIST FIELDS 1 a", "hpersist"), (.hgetex, "h PXAT 1 FIELDS 1 a", "hdel del"),
            (.hgetdel, "h FIELDS 1 a", "hdel del"), (.setIf, "k IFEQ v w in 9", "set expire"),
            (.setIf, "k IFEQ v w at 1", "del"), (.setIf, "n IFNE v w none 0", "new set"), (.delifeq, "k v", "del"),
            (.xackdel, "s g IDS 1 1", "xdel"), (.xdelex, "s ACKED IDS 1 1", ""),
            (.xaddWithPolicy, "s DELREF MAXLEN 1 * f v", "xadd xtrim"),
        ] as [(CollectionCommand, String, String)]
    )
    func `commands report the events of Redis`(command: CollectionCommand, line: String, expected: String) throws {
        try run(.hsetex, "h", "EX", 100, "FIELDS", 1, "a", 1)
        try run(.setIf, "k", "IFNE", "", "v", "none", 0)
        try run(.xadd, "s", 1, "f", "v")
        try run(.xgroupCreate, "s", "g", 0)
        try run(.xreadgroup, "GROUP", "g", "c", "STREAMS", "s", ">")
        run.context.recordsEvents = true
        try run.run(command, words: line.split(separator: " ").map(String.init))
        var names: [String] = []
        run.last?.changes.events.visit { event, _ in names.append(event.name) }
        #expect(names.joined(separator: " ") == expected)
    }

    @Test(
        arguments: [
            (.hsetex, "k PXAT 2000000 FIELDS 1 a 1"), (.hgetex, "k PXAT 2000000 FIELDS 1 a"),
            (.setIf, "n IFNE v w at 2000000"),
        ] as [(CollectionCommand, String)]
    )
    func `absolute times follow a logged time that is ahead`(command: CollectionCommand, line: String) throws {
        try run(.hset, "k", "a", 1)
        var batch = RequestBatch()
        batch.collection(command, line.split(separator: " ").map { Array($0.utf8) }, tag: 0)
        let moved = try #require(batch.bytes.withUnsafeBytes { Request.movingMoments(of: $0, by: 500) })
        let row = try moved.withUnsafeBytes { bytes -> KeyRow? in
            guard case .collection(let request) = try Request(bytes).body else { return nil }
            return try CollectionEngine.run(request, in: nil, on: run, run.context).changes.keys.first?.row
        }
        #expect((command == .setIf ? row?.expiresAt : row?.kind.firstFieldExpiry) == 2_000_500)
    }
}
