import KVBase
import KVRequests
import KVSimulation
import KVStorage
import Testing

@testable import KVShard

/// Consecutive commands on one large collection are applied as a batch, called a series.
///
/// A replica that records events applies them one by one instead.
struct CommandSeriesTests {
    private let stores = [MemoryRowStore(), MemoryRowStore(), MemoryRowStore()]

    /// Creates three replicas: the first batches commands, the second does not, and the third batches them on a worker.
    private func makeReplicas() -> [ApplyBench<MemoryRowStore>] {
        for store in stores { store.change { $0.mark.flags.insert(.keepsHistory) } }
        stores[0].change { $0.remembered = [:] }
        stores[2].change { ($0.remembered, $0.everyKeyIsCold) = ([:], true) }
        let replicas = stores.map { ApplyBench([$0]) }
        replicas[1].applier.demand = .changes
        return replicas
    }

    private func command(
        for key: String,
        isGrowing: Bool,
        _ below: (Int) -> Int
    ) -> (CollectionCommand, [String]) {
        let (member, number) = ("member\(below(1_500))", below(300) == 0 ? "x" : "\(below(900))")
        let value = String(repeating: "v", count: below(40) == 0 ? 700 : below(30))
        let choices: [(CollectionCommand, [String])] =
            switch (key, isGrowing) {
            case ("hash", true): [(.hset, [member, value]), (.hsetnx, [member, value]), (.hmset, ["a", number])]
            case ("hash", false): [(.hdel, [member, "member\(below(1_500))"]), (.hincrby, ["count", number])]
            case ("list", true): [(.lpush, [value]), (.rpush, [value, member]), (.lpushx, [member])]
            case ("list", false): [(.lpop, []), (.rpop, ["\(below(9))"]), (.rpushx, [member])]
            case ("set", true): [(.sadd, [member, number])]
            case ("set", false): [(.srem, [member]), (.srem, [number])]
            case ("stream", true):
                [(.xadd, ["*", member, value]), (.xadd, ["MAXLEN", "~", "900", "*", member, value])]
            case ("stream", false):
                [
                    (.xadd, ["MAXLEN", number, "*", member, value]), (.xadd, ["NOMKSTREAM", "*", member, ""]),
                    (.xadd, [below(40) == 0 ? "1-1" : "1000-*", member, value]),
                ]
            case (_, true):
                [(.zadd, [number, member]), (.zadd, ["GT", "CH", number, member]), (.zincrby, [number, member])]
            case (_, false): [(.zrem, [member]), (.zpopmin, []), (.zpopmax, ["\(below(12))"])]
            }
        let (command, arguments) = below(200) == 0 ? (.sadd, [member]) : choices[below(choices.count)]
        return (command, [key] + arguments)
    }

    @Test(arguments: 1...3 as ClosedRange<UInt64>)
    func `a series leaves the same rows, history, hash and replies as single commands`(seed: UInt64) throws {
        let (replicas, random) = (makeReplicas(), SeededRandomness(seed: seed))
        func below(_ bound: Int) -> Int { Int(random.next() % UInt64(bound)) }
        var pageCountMax = 0
        for round in 0..<40 {
            let payload = replicas[0].payload { batch in
                for key in ["hash", "list", "set", "scores", "stream"] {
                    for _ in 0..<below(70) {
                        let (command, words) = command(for: key, isGrowing: below(10) < (round < 20 ? 9 : 1), below)
                        batch.collection(command, words.map { Array($0.utf8) }, tag: 0)
                    }
                    if below(20) == 0 { batch.expire(key, .after(milliseconds: 1_000_000)) }
                }
            }
            let answers = try replicas.map { try $0.apply(payload) }
            try #require(answers[0] == answers[1] && answers[2] == answers[1], "round \(round)")
            try #require(stores.allSatisfy { $0.mark == stores[1].mark && $0.rows == stores[1].rows }, "round \(round)")
            pageCountMax = max(pageCountMax, stores[0].rows.keys.count { $0[0] == TabletRows.rewrittenPrefix })
        }
        #expect(pageCountMax > 80)
    }

    /// The size of a block depends on the oldest entry, which changes whenever a block is removed.
    @Test func `a series trims the same blocks of a stream as single commands`() throws {
        let replicas = makeReplicas()
        for round in 0..<6 {
            let payload = replicas[0].payload { batch in
                for step in 0..<100 {
                    let value = String(repeating: "v", count: 1 + (round + step) * 37 % 600)
                    let words = ["stream", "MAXLEN", "~", "50", "*", "field", value]
                    batch.collection(.xadd, words.map { Array($0.utf8) }, tag: 0)
                }
            }
            let answers = try replicas.map { try $0.apply(payload) }
            try #require(answers[0] == answers[1] && answers[2] == answers[1], "round \(round)")
            try #require(stores.allSatisfy { $0.mark == stores[1].mark && $0.rows == stores[1].rows }, "round \(round)")
        }
    }

    @Test func `a series copies the key's row once, and so does less work`() throws {
        let replicas = makeReplicas()
        for _ in 0..<3 {
            let payload = replicas[0].payload { batch in
                for _ in 0..<300 { batch.collection(.rpush, [Array("list".utf8), Array("element".utf8)], tag: 0) }
            }
            for replica in replicas { try replica.apply(payload) }
        }
        let work = replicas.map { $0.applier.shards[0].entry.collections.workBytes }
        #expect(0 < work[0] && work[0] < work[1] * 9 / 10)
    }
}
