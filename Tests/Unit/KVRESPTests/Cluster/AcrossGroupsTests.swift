import KVBase
import KVRequests
import KVService
import NIOCore
import Testing

@testable import KVRedisCommands

/// With two groups, the keys b and c are in the first, and a and d are in the second.
@Suite struct `requests across groups` {
    private let harness: RESPHarness

    init() throws { harness = try RESPHarness() }

    private func divide() { harness.service.divide(among: [NodeID(1), NodeID(2)]) }

    /// Sends commands as one pipeline, and returns the output so far.
    private func send(_ lines: String) throws -> String {
        try harness.send(lines.split(separator: "; ").flatMap { encode(line: String($0)) })
    }

    @Test(arguments: [
        "COPY b ?", "MSETNX b 1 ? 2", "SUNION b ?", "LMOVE b ? LEFT LEFT", "EVAL return 2 b ?",
        "XREAD BLOCK 1 STREAMS b ? 0 0", "MULTI; SET b 1; SET ? 1; EXEC", "WATCH b; MULTI; GET ?; EXEC",
        "MULTI; COPY b ?; EXEC", "MULTI; MGET b ?; EXEC", "MULTI; EVAL return 2 b ?; EXEC", "SELECT 1; COPY b ?",
    ])
    func `go straight to the coordinator only if their keys span groups`(lines: String) throws {
        divide()
        for (key, spans) in [("c", false), ("a", true)] {
            #expect(try !send(lines.replacing("?", with: key)).contains("CROSSSLOT"))
            #expect((harness.service.lastItems.map(\.operation) == [.coordinated]) == spans)
        }
    }

    @Test func `wait for earlier commands, and hold back later ones`() throws {
        divide()
        harness.service.hold()
        _ = try send("SET b 1; COPY b a; EVAL return 2 b a; MULTI; INCR b; INCR a; EXEC; SET a 5")
        for operation in [Operation.put, .coordinated, .coordinated, .coordinated, .put] {
            #expect(harness.service.heldCount == 1 && harness.service.lastItems.map(\.operation) == [operation])
            harness.service.release(keepHolding: true)
            _ = try harness.received()
        }
    }

    @Test func `count TIME and PTTL in an EXEC from the time that the coordinator reports`() {
        let capture = Capture()
        capture.reply({ output, _ in output.writeTime(milliseconds: 1) }, isRESP3: false)
        capture.noteTime()
        _ = capture.expect(.millisecondsToLive, 1, nil)
        var (replies, output) = ([UInt8](), ByteBuffer())
        ReplyFormat.append(Reply(.found, expiresAt: 12_000), tag: 0, to: &replies)
        replies.withUnsafeBytes {
            output.write(Reply(.done, integer: 7_000, value: $0), capture, isRESP3: false, now: { 7_028 })
        }
        #expect(String(buffer: output) == "*2\r\n*2\r\n$1\r\n7\r\n$1\r\n0\r\n:5000\r\n")
    }

    @Test func `name a script's keys with their database`() throws {
        let database = try #require(Database(3))
        let order = ScriptOrder(
            script: try CachedScript(Array("return".utf8)),
            words: .init(keys: [[1], [2, 3]], arguments: [[4]]),
            isReadOnly: false,
            database: database,
            isRESP3: false,
            isOfOneSlot: false
        )
        var bytes: [UInt8] = []
        ScriptProgram(order, user: nil, isBrief: false, answerBytesMax: 900).append(to: &bytes, withSource: true)
        let runner = harness.server.makeScriptRunner(harness.channel.eventLoop)
        #expect(bytes.withUnsafeBytes(runner.declaredKeys) == [database.prefix + [1], database.prefix + [2, 3]])
        #expect(bytes.prefix(7).withUnsafeBytes(runner.declaredKeys).isEmpty)
    }

    @Test func `find a source in their transaction after the cache has dropped it`() throws {
        func program(_ source: String, withSource: Bool) throws -> [UInt8] {
            let order = ScriptOrder(
                script: try CachedScript(Array(source.utf8)),
                words: .init(keys: [], arguments: []),
                isReadOnly: false,
                database: .first,
                isRESP3: false,
                isOfOneSlot: false
            )
            var bytes: [UInt8] = []
            ScriptProgram(order, user: nil, isBrief: false).append(to: &bytes, withSource: withSource)
            return bytes
        }
        var transaction: [UInt8] = []
        for source in ["return 1", "return 2"] {
            var batch = RequestBatch()
            batch.program(try program(source, withSource: true), key: .empty, tag: 0)
            transaction.append(lengthPrefixed: batch.bytes)
        }
        let found: [[UInt8]?] = try ["return 2", "return 3"].map { source in
            try program(source, withSource: false).withUnsafeBytes { bytes in
                try transaction.withUnsafeBytes { all in
                    try ScriptProgram(bytes, ScriptCache(), transaction: all)?.order.script.source
                }
            }
        }
        #expect(found == [Array("return 2".utf8), nil])
    }

    @Test func `are remembered for ten seconds, and only so many`() {
        let scripts = SpanningScripts()
        let calls = (0...SpanningScripts.countMax).map {
            SpanningScripts.Call(digest: "d", function: nil, slot: Slot(rawValue: UInt16($0)))
        }
        scripts.note(calls[0], now: 1_000)
        #expect(scripts.contains(calls[0], now: 10_999))
        #expect(!scripts.contains(calls[0], now: 11_000) && !scripts.contains(calls[1], now: 1_000))
        for call in calls { scripts.note(call, now: 1_000) }
        #expect(calls.count { scripts.contains($0, now: 1_000) } <= SpanningScripts.countMax)
    }

    @Test(arguments: [false, true]) func `keep SCAN cursors only from the last pass`(isKept: Bool) {
        let positions = ScanPositions(node: NodeID(1), capacity: 8, random: 1)
        let cursor = positions.keep([7], after: 0)
        do {
            let cursors = TentativeCursors([cursor], in: positions)
            if isKept { cursors?.keep() }
        }
        #expect(positions.find(cursor) == (isKept ? [7] : nil))
    }
}
