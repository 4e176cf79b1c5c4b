import KVFakeService
import KVRequests
import NIOCore
import NIOEmbedded
import Synchronization
import Testing

@testable import KVRedisCommands

struct SharedMemoryTests {
    @Test func `pipelines share their places, and a narrow one is still answered in full`() throws {
        // Each connection may have 16 commands in flight. The shared budget allows 48 more in total.
        let harness = try RESPHarness { $0.replies = ReplyBudget(bytesMax: 48 << 12) }
        let other = try harness.connect()
        func increments(of key: String) -> [UInt8] { (0..<200).flatMap { _ in encode(["INCR", key]) } }
        harness.service.hold()
        _ = try harness.send(increments(of: "a"))
        _ = try harness.send(increments(of: "b"), on: other)
        #expect(harness.service.value("a") == Array("64".utf8) && harness.service.value("b") == Array("16".utf8))
        harness.service.release()
        let replies = (1...200).map { ":\($0)\r\n" }.joined()
        #expect(try [harness.received(), harness.received(on: other)] == [replies, replies])
    }

    @Test func `commands take turns in order, and a heavy one runs alone`() {
        let turns = Turns(weightMax: 10)
        let running = Mutex<[(weight: Int, turn: Turns.Turn)]>([])
        for weight in [4, 6, 99, 1, 2] {
            turns.take(weight: weight) { turn in running.withLock { $0.append((weight, turn)) } }
        }
        let rounds = (0..<4).map { _ in
            // The turns end outside the lock, because that starts the next ones.
            let round = running.withLock { exchange(&$0, with: []) }
            return round.map(\.weight)
        }
        #expect(rounds == [[4, 6], [99], [1, 2], []])
    }

    @Test(arguments: ["is answered", "leaves", "stalls"])
    func `a command with very many keys waits until another one's client`(ending: String) throws {
        let buffers = ByteBudget(bytesMax: 64 << 20)
        let harness = try RESPHarness { ($0.buffers, $0.slicedKeysMax) = (buffers, 30_000) }
        let (other, keys) = (try harness.connect(), (0..<20_000).map { "k\($0)" })
        _ = try harness.call("SET", "k0", "v")
        harness.service.hold()
        _ = try harness.send(encode(["EXISTS"] + keys))
        _ = try harness.send(encode(["DEL"] + keys), on: other)
        #expect(harness.service.value("k0") != nil && buffers.bytes > 5 * keys.count)
        switch ending {
        case "is answered": harness.service.release(keepHolding: true)
        case "leaves": harness.channel.close(promise: nil)
        default: harness.channel.embeddedEventLoop.advanceTime(by: SlicedKeys.turnTime)
        }
        _ = try [harness.received(), harness.received(on: other)]
        #expect(harness.service.value("k0") == nil && buffers.bytes == 0)
        harness.service.release()
        #expect(try harness.received(on: other) == ":1\r\n")
    }

    @Test func `an idle connection gives scarce places back`() {
        let budget = ByteBudget(bytesMax: 48 << 12)
        var window = PipelineWindow(budget)
        let steps = [window.widen(), window.narrow(), window.widen(), window.widen(), window.narrow()]
        #expect(steps == [true, false, true, false, true])
        #expect(budget.bytes == 0)
        _ = consume window
    }

    @Test(arguments: ["{t}b", "other"])
    func `a script whose answer has no room is repeated, and takes effect once`(key: String) throws {
        let budget = ReplyBudget(bytesMax: 1 << 20)
        let harness = try RESPHarness { $0.replies = budget }
        let taken = ReplyCharge(1 << 20, to: budget)
        let script = "redis.call('INCR', KEYS[1]) redis.call('INCR', KEYS[2]) return string.rep('x', 20000)"
        let isRight =
            try harness.call("EVAL", script, "2", "{t}a", key)
            == "$20000\r\n\(String(repeating: "x", count: 20_000))\r\n"
        #expect(isRight)
        #expect(["{t}a", key].allSatisfy { harness.service.value($0) == Array("1".utf8) })
        taken.end()
        #expect(budget.bytes == 0)
    }

    @Test func `the unreserved room of all scripts is less than the free budget`() throws {
        let (budget, senders) = (ReplyBudget(bytesMax: 64 << 20), AnswerRoom.Senders())
        let script = try CachedScript(Array("return 1".utf8))
        var rooms = (0..<20).map { _ in AnswerRoom(for: script, budget, senders) }
        let offers = rooms.indices.compactMap { rooms[$0].offer() }
        #expect(offers[0] == 32 << 20 && offers.reduce(0, +) < 64 << 20)
        _ = rooms[0].end(answerBytes: 1 << 20)
        #expect(rooms[19].shortfall(of: offers[19]) == 1 << 20 && rooms[1].shortfall(of: offers[1]) == nil)
    }
}
