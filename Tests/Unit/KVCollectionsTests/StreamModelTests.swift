import KVFakeService
import KVRequests
import Testing

/// Random commands on a stream with two groups, compared with plain arrays and dictionaries.
@Suite struct StreamModelTests {
    @Test(arguments: [(1, true), (2, true), (3, false)] as [(UInt64, Bool)])
    func `a stream behaves like its model`(seed: UInt64, hasTinyPages: Bool) throws {
        var model = Model(
            run: MemoryKeyspace(packedElementsMax: hasTinyPages ? 3 : 100, hasTinyPages: hasTinyPages),
            random: SeededGenerator(state: seed)
        )
        for group in Model.groupNames { try model.run(.xgroupCreate, "s", group, 0, "MKSTREAM") }
        for step in 1...1_500 {
            try model.step()
            guard step.isMultiple(of: 250) else { continue }
            try model.compare()
            try model.run.verify()
        }
        #expect(model.run.pages.count > (hasTinyPages ? 50 : 2), "seed \(seed) must spread the stream")
    }
}

private struct Model {
    struct Pending {
        var consumer: String
        var deliveredAt: UInt64
        var deliveries: Int
    }

    struct Group {
        var last = 0
        var pending: [Int: Pending] = [:]
    }

    static let groupNames = ["g", "g\0"]

    let run: MemoryKeyspace
    var random: SeededGenerator
    /// The millisecond part of each entry's id, in ascending order.
    var entries: [Int] = []
    var last = 0
    var groups = [Group(), Group()]

    init(run: MemoryKeyspace, random: SeededGenerator) {
        self.run = run
        self.random = random
    }

    mutating func step() throws {
        run.advance(milliseconds: 1)
        let (index, consumer) = (random.below(2), ["a", "ab", ""][random.below(3)])
        let (group, id, now) = (Self.groupNames[index], max(1, last - random.below(60)), run.context.time)
        switch random.below(100) {
        case 0..<45:
            last += 1 + random.below(2)
            entries.append(last)
            #expect(try run(.xadd, "s", last, "f", "v\(last)").text == "\(last)-0")
        case 45..<62:
            let count = 1 + random.below(8)
            let new = Array(entries.filter { $0 > groups[index].last }.prefix(count))
            #expect(try read(group, consumer, count, ">") == new)
            for id in new { groups[index].pending[id] = Pending(consumer: consumer, deliveredAt: now, deliveries: 1) }
            groups[index].last = new.last ?? groups[index].last
        case 62..<67:
            let own = Array(
                groups[index].pending.filter { $0.key > id && $0.value.consumer == consumer }.keys.sorted().prefix(4)
            )
            #expect(try read(group, consumer, 4, "\(id)") == own)
            for id in own where entries.contains(id) { deliver(id, index, to: consumer) }
        case 67..<71: try deleteByPolicy(id, acknowledgingIn: random.below(2) == 0 ? index : nil)
        case 71: try trimByPolicy()
        case 72..<80:
            #expect(
                try run(.xack, "s", group, id).number == (groups[index].pending.removeValue(forKey: id) == nil ? 0 : 1)
            )
        case 80..<86:
            #expect(try run(.xdel, "s", id).number == (entries.contains(id) ? 1 : 0))
            entries.removeAll { $0 == id }
        case 86..<94:
            let isIdle = groups[index].pending[id].map { now - $0.deliveredAt >= 20 } == true && entries.contains(id)
            #expect(Self.ids(try run(.xclaim, "s", group, consumer, 20, id)) == (isIdle ? [id] : []))
            if isIdle { deliver(id, index, to: consumer) }
            if !entries.contains(id) { groups[index].pending[id] = nil }
        case 94..<96:
            let length = 100 + random.below(200)
            #expect(try run(.xtrim, "s", "MAXLEN", length).number == max(0, entries.count - length))
            entries = entries.suffix(length)
        case 96..<98:
            try run(.xgroupSetID, "s", group, id)
            groups[index].last = id
        case 98:
            let before = groups[index].pending.count
            groups[index].pending = groups[index].pending.filter { $0.value.consumer != consumer }
            #expect(try run(.xgroupDelConsumer, "s", group, consumer).number == before - groups[index].pending.count)
        default:
            guard random.below(3) == 0 else { return }
            try run(.xgroupDestroy, "s", group)
            try run(.xgroupCreate, "s", group, "$")
            groups[index] = Group(last: last)
        }
    }

    private func isReferenced(_ id: Int) -> Bool { groups.contains { $0.last < id || $0.pending[id] != nil } }

    private mutating func remove(_ id: Int, policy: String) {
        entries.removeAll { $0 == id }
        for index in groups.indices where policy == "DELREF" { groups[index].pending[id] = nil }
    }

    /// XACKDEL in the given group, or XDELEX.
    private mutating func deleteByPolicy(_ id: Int, acknowledgingIn index: Int?) throws {
        let policy = ["KEEPREF", "DELREF", "ACKED"][random.below(3)]
        var expected = entries.contains(id) ? 1 : -1
        if let index { expected = groups[index].pending.removeValue(forKey: id) == nil ? -1 : 1 }
        if index == nil || expected == 1 {
            if policy == "ACKED", isReferenced(id) { expected = 2 } else { remove(id, policy: policy) }
        }
        let words = ["s"] + (index.map { [Self.groupNames[$0]] } ?? []) + [policy, "IDS", "1", "\(id)"]
        #expect(try run.run(index == nil ? .xdelex : .xackdel, words: words).shown == "[\(expected)]")
    }

    private mutating func trimByPolicy() throws {
        let (policy, byLength) = (["DELREF", "ACKED", "ACKED"][random.below(3)], random.below(2) == 0)
        let threshold = byLength ? max(0, entries.count - random.below(12)) : (entries.first ?? 0) + random.below(20)
        let free = entries.filter { policy == "DELREF" || !isReferenced($0) }
        let removed = byLength ? Array(free.prefix(entries.count - threshold)) : free.filter { $0 < threshold }
        #expect(
            try run(.xtrimWithPolicy, "s", byLength ? "MAXLEN" : "MINID", threshold, policy).number == removed.count
        )
        for id in removed { remove(id, policy: policy) }
    }

    func compare() throws {
        #expect(Self.ids(try run(.xrange, "s", "-", "+")) == entries)
        let recent = entries.filter { $0 > last / 2 && $0 < last }.suffix(9).reversed()
        #expect(Self.ids(try run(.xrevrange, "s", "(\(last)-0", "(\(last / 2)", "COUNT", 9)) == Array(recent))
        for (name, group) in zip(Self.groupNames, groups) {
            for consumer in [nil, "a", ""] {
                let expected = group.pending.sorted { $0.key < $1.key }.filter {
                    consumer ?? $1.consumer == $1.consumer
                }
                let found = try run.run(
                    .xpending,
                    words: ["s", name, "-", "+", "9999"] + (consumer.map { [$0] } ?? [])
                )
                let now = run.context.time
                #expect(
                    found.shown == "["
                        + expected.map { "[\($0)-0 \($1.consumer) \(now - $1.deliveredAt) \($1.deliveries)]" }.joined(
                            separator: " "
                        ) + "]"
                )
            }
            #expect(try run(.xready, "s", ">", name).number == entries.count { $0 > group.last })
        }
    }

    private mutating func deliver(_ id: Int, _ index: Int, to consumer: String) {
        let deliveries = (groups[index].pending[id]?.deliveries ?? 0) + 1
        groups[index].pending[id] = Pending(consumer: consumer, deliveredAt: run.context.time, deliveries: deliveries)
    }

    private func read(_ group: String, _ consumer: String, _ count: Int, _ id: String) throws -> [Int] {
        let reply = try run(.xreadgroup, "GROUP", group, consumer, "COUNT", count, "STREAMS", "s", id)
        return Self.ids(reply.values?.first?.values?.last ?? .null)
    }

    private static func ids(_ entries: CollectionResult) -> [Int] {
        (entries.values ?? []).compactMap { $0.values?.first?.text.flatMap { Int($0.dropLast(2)) } }
    }
}

extension CollectionResult {
    /// The whole result, with arrays in brackets.
    var shown: String {
        values.map { "[" + $0.map(\.shown).joined(separator: " ") + "]" } ?? text ?? number.map(String.init)
            ?? "\(self)"
    }
}
