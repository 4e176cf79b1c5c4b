import KVCollections
import KVFakeService
import KVRequests
import Testing

struct PackedReadTests {
    /// The reply from the `PackedRead` fast path; nil if that path cannot handle the command.
    private func shortcut(_ command: CollectionCommand, _ words: [String], on run: MemoryKeyspace) throws -> [UInt8]? {
        var batch = RequestBatch()
        batch.collection(command, words.map { Array($0.utf8) }, tag: 0)
        return try batch.bytes.withUnsafeBytes { bytes in
            guard case .collection(let request) = try Request(bytes).body, let row = run.keys[Array(words[0].utf8)]
            else { return nil }
            var tokens: [UInt8]?
            row.bytes.withUnsafeBytes { bytes in
                PackedRead(request)?.reply(from: (row.kind, bytes)) { tokens = Array($0) }
            }
            return tokens
        }
    }

    @Test func `a field that the shortcut reads is the engine's`() throws {
        let run = MemoryKeyspace(packedElementsMax: 4)
        let names = ["", "a", "ab", "b", "absent"]
        var applied = 0
        for (index, name) in ["ab", "", "b", "a", "spreads"].enumerated() {
            try run(.hset, "hash", name, String(repeating: "v", count: index * 70))
            for words in names.map({ ["hash", $0] }) {
                guard let tokens = try shortcut(.hget, words, on: run) else { continue }
                try run.run(.hget, words: words)
                #expect(try run.last?.result.get() == tokens, "\(words)")
                applied += 1
            }
        }
        #expect(applied == 4 * names.count)
    }

    @Test func `the shortcut leaves other types and fields that expire to the engine`() throws {
        let run = MemoryKeyspace(packedElementsMax: 4)
        try run(.sadd, "set", "a")
        try run(.hset, "hash", "a", "1", "b", "2")
        try run(.hexpire, "hash", 100, "FIELDS", 1, "a")
        for words in [["set", "a"], ["hash", "a"], ["hash", "b"]] {
            #expect(try shortcut(.hget, words, on: run) == nil, "\(words)")
        }
    }

    @Test func `a range that the shortcut reads is the engine's`() throws {
        let run = MemoryKeyspace(packedElementsMax: 6)
        let ranks = ["0", "1", "3", "9", "-1", "-2", "-9", "01", "x", "\(Int.max)", "\(Int.min)"]
        var applied = 0
        for count in 1...7 {
            let member = String(repeating: "m", count: (count - 1) * 40)
            try run(.rpush, "list", member)
            try run(.zadd, "scores", -count, member)
            for (command, key) in [(.lrange, "list"), (.zrange, "scores"), (.lrange, "scores")]
                as [(CollectionCommand, _)]
            {
                for words in ranks.flatMap({ start in ranks.map { [key, start, $0] } }) {
                    guard let tokens = try shortcut(command, words, on: run) else { continue }
                    try run.run(command, words: words)
                    #expect(try run.last?.result.get() == tokens, "\(command) \(words)")
                    applied += 1
                }
            }
            #expect(try shortcut(.zrange, ["scores", "0", "-1", "REV"], on: run) == nil)
        }
        // The fast path must cover 6 packed sizes × 2 commands × 9 start ranks × 9 stop ranks.
        #expect(applied == 6 * 2 * 9 * 9)
    }
}
