import KVCollections
import KVFakeService
import KVRequests
import Testing

@Suite struct PackedEditTests {
    private static let scores = ["0", "-0", "1", "007", "-2.5", "inf", "-inf", "nan", "NX", "CH", ""]
    private static let amounts = ["0", "1", "-1", "9", "-10", "99", "01", "+1", "1.0", "", "\(Int.max)", "\(Int.min)"]

    @Test(arguments: [0, 3, 128]) func `wherever the shortcut applies, its row and reply are the engine's`(
        limit: Int
    ) throws {
        var random = SeededGenerator(state: UInt64(limit))
        let run = MemoryKeyspace(packedElementsMax: limit)
        var taken: Set<CollectionCommand> = []
        for _ in 0..<10_000 {
            if random.below(300) == 0 { run.keys = [:] }
            let (command, words) = Self.command(&random)
            let key = Array(words[0].utf8)
            let shortcut = try run.shortcut(command, words.map { Array($0.utf8) })
            let result = try? run.run(command, words: words)
            guard let shortcut else { continue }
            taken.insert(command)
            #expect(result == shortcut.result, "\(command) \(words)")
            #expect(run.keys[key]?.bytes == shortcut.row && run.keys[key]?.kind == shortcut.kind, "\(command) \(words)")
            #expect(run.last?.changes.pages.isEmpty == true)
        }
        let all: Set<CollectionCommand> = [
            .hset, .hincrby, .sadd, .lpush, .rpush, .zadd, .hdel, .srem, .zrem, .lpop, .rpop, .lrem,
        ]
        #expect(taken == (limit == 0 ? [] : all))
    }

    private static func command(_ random: inout SeededGenerator) -> (CollectionCommand, [String]) {
        let member =
            String(repeating: "m", count: [0, 1, 9, 130][random.below(4)]) + ["", "a", "b", "1"][random.below(4)]
        let value = String(repeating: "v", count: [0, 5, 126, 127, 700][random.below(5)])
        let score = scores[random.below(scores.count)]
        let amount = amounts[random.below(amounts.count)]
        let commands: [(CollectionCommand, [String])] = [
            (.hset, ["h", member, value]), (.sadd, ["s", member]), (.lpush, ["l", member]), (.rpush, ["l", value]),
            (.zadd, ["z", score, member]), (.hset, ["h", member, value, "other", value]), (.sadd, ["s", member, "x"]),
            (.sadd, ["h", member]), (.hexpire, ["h", "100", "FIELDS", "1", member]), (.hdel, ["h", member]),
            (.lpop, ["l"]), (.zrem, ["z", member]), (.srem, ["s", member]), (.rpop, ["l"]), (.rpop, ["l", "1"]),
            (.lpush, ["l", member]), (.lrem, ["l", ["1", "-1", "0", "2"][random.below(4)], member]),
            (.srem, ["s", member, "x"]), (.zrem, ["s", member]), (.hincrby, ["h", member, amount]),
            (.hincrby, ["n", member, amount]), (.hset, ["n", member, amount]), (.hdel, ["n", member]),
        ]
        return commands[random.below(commands.count)]
    }
}
