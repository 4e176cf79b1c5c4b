import KVCollections
import KVFakeService
import KVRequests
import Testing

/// Compares random commands with Swift's own collections.
///
/// It covers packed rows, paged collections and conversions between the two.
///
/// Each run grows its collection and then shrinks it, so that pages split and merge at every level of the tree.
@Suite struct ModelTests {
    private static let seeds: [UInt64] = Array(1...6)
    private static let steps = 1_500

    private func keyspace(_ seed: UInt64) -> MemoryKeyspace {
        let keyspace = MemoryKeyspace(packedElementsMax: [0, 5, 128][Int(seed % 3)], hasTinyPages: seed <= 4)
        keyspace.context.partBytes = 100
        return keyspace
    }

    /// A random member name.
    ///
    /// Most are short, some share a long prefix, and a few are longer than a page.
    private func name(_ random: inout SeededGenerator) -> String {
        let number = random.below(400)
        return String(repeating: "x", count: number % 50 == 0 ? 900 : number % 7 == 0 ? 30 : 0) + "m\(number)"
    }

    private func isGrowing(_ step: Int, _ random: inout SeededGenerator) -> Bool {
        random.below(10) < (step < Self.steps / 2 ? 8 : 2)
    }

    @Test(arguments: seeds)
    func `a list behaves like an array`(seed: UInt64) throws {
        var (random, model, run) = (SeededGenerator(state: seed), [String](), keyspace(seed))
        for step in 0..<Self.steps {
            let (element, index, choice) = (name(&random), random.below(max(1, model.count)), random.below(4))
            switch (isGrowing(step, &random), choice) {
            case (true, 0):
                model.insert(element, at: 0)
                #expect(try run(.lpush, "l", element).number == model.count)
            case (true, 1) where !model.isEmpty:
                let pivot = model[index]
                model.insert(element, at: try #require(model.firstIndex(of: pivot)))
                #expect(try run(.linsert, "l", "BEFORE", pivot, element).number == model.count)
            case (true, _):
                model += [element, element]
                #expect(try run(.rpush, "l", element, element).number == model.count)
            case (false, 0):
                #expect(try run(.lrem, "l", 0, element).number == model.count { $0 == element })
                model.removeAll { $0 == element }
            case (false, 1) where !model.isEmpty:
                model[index] = element
                try run(.lset, "l", index, element)
            case (false, 2):
                #expect(try run(.rpop, "l", 3).texts == model.suffix(3).reversed())
                model.removeLast(min(3, model.count))
            case (false, _):
                model = Array(model.dropFirst(2).dropLast())
                try run(.ltrim, "l", 2, -2)
            }
            #expect(try run(.lrange, "l", index, index + 5).texts == Array(model.dropFirst(index).prefix(6)))
            guard step % 100 == 0 else { continue }
            try run.verify()
            #expect(try run(.lrange, "l", 0, -1).texts == model)
        }
    }

    @Test(arguments: seeds)
    func `a sorted set behaves like a sorted dictionary`(seed: UInt64) throws {
        var (random, model, run) = (SeededGenerator(state: seed), [String: Int](), keyspace(seed))
        var order: [String] { model.sorted { ($0.value, $0.key) < ($1.value, $1.key) }.map(\.key) }
        for step in 0..<Self.steps {
            let (member, score) = (name(&random), random.below(200) - 100)
            if isGrowing(step, &random) {
                #expect(
                    try run(.zadd, "z", score, member).number
                        == (model.updateValue(score, forKey: member) == nil ? 1 : 0)
                )
            } else if step % 9 == 0 {
                let before = model.count
                model = model.filter { $0.value <= score || $0.value > score + 3 }
                #expect(try run(.zremrangebyscore, "z", "(\(score)", score + 3).number == before - model.count)
            } else {
                #expect(try run(.zrem, "z", member).number == (model.removeValue(forKey: member) == nil ? 0 : 1))
            }
            guard step % 10 == 0 else { continue }
            let sorted = order
            #expect(try run(.zrank, "z", member).number == sorted.firstIndex(of: member))
            #expect(try run(.zcount, "z", "-inf", "(\(score)").number == model.values.count { $0 < score })
            guard step % 100 == 0 else { continue }
            try run.verify()
            #expect(try run(.zrevrange, "z", 0, -1).texts == sorted.reversed())
        }
    }

    @Test(arguments: seeds)
    func `a hash behaves like a dictionary whose entries expire`(seed: UInt64) throws {
        var (random, run) = (SeededGenerator(state: seed), keyspace(seed))
        var model: [String: (value: String, expiresAt: UInt64)] = [:]
        for step in 0..<Self.steps {
            let (field, value) = (name(&random), name(&random))
            if isGrowing(step, &random) {
                #expect(
                    try run(.hset, "h", field, value).number
                        == (model.updateValue((value, .max), forKey: field) == nil ? 1 : 0)
                )
            } else if step % 2 == 0 {
                let life = UInt64(1 + random.below(300))
                #expect(
                    try run(.hpexpire, "h", life, "FIELDS", 1, field) == .list([.integer(model[field] == nil ? -2 : 1)])
                )
                model[field]?.expiresAt = run.context.time + life
            } else {
                #expect(try run(.hdel, "h", field).number == (model.removeValue(forKey: field) == nil ? 0 : 1))
            }
            run.advance(milliseconds: 1)
            model = model.filter { $0.value.expiresAt > run.context.time }
            if step % 170 == 0 { #expect(try run(.purge, "h").number == 0) }
            #expect(try run(.hlen, "h").number == model.count)
            #expect(try run(.hget, "h", value).text == model[value]?.value)
            guard step % 100 == 0 else { continue }
            try run.verify()
            #expect(try run(.hkeys, "h").texts.sorted() == model.keys.sorted())
        }
    }

    @Test(arguments: seeds)
    func `a scan returns each lasting member once while the set grows and shrinks`(seed: UInt64) throws {
        var (random, run) = (SeededGenerator(state: seed), keyspace(seed))
        let lasting = (0..<150).map { "lasting\($0)" }
        try run.run(.sadd, words: ["s"] + lasting)
        let passing = (0..<1_000).map { "passing\($0)" }
        var (cursor, seen) = ("0", [String]())
        repeat {
            try run.run(random.below(2) == 0 ? .sadd : .srem, words: ["s"] + passing)
            let page = try #require(try run(.sscan, "s", cursor, "COUNT", 20).values)
            cursor = try #require(page[0].text)
            seen += page[1].texts
        } while cursor != "0"
        #expect(seen.filter { $0.hasPrefix("lasting") }.sorted() == lasting.sorted())
        try run.verify()
    }
}
