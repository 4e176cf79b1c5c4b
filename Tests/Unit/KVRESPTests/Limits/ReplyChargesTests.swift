import KVFakeService
import KVRequests
import Testing

@testable import KVRedisCommands

struct ReplyChargesTests {
    @Test func `with little memory, a connection wants only its next reply, and only if its client reads`() {
        let budget = ReplyBudget(bytesMax: 1 << 20)
        let charges = ReplyCharges(budget, shareBytes: 1 << 20)
        func demands() -> [ReplyDemand] { [1, 1 << 20].map { charges.demand(for: $0, bytes: 600_000) } }
        #expect(demands() == [.ready, .ready])
        charges.keep(ReplyCharge(600_000, to: budget), for: 0)
        #expect(demands() == [.blocked, .later])
        charges.noteUnread(bytes: 1)
        #expect(demands() == [.later, .later])
        charges.noteWritten(before: 1)
        #expect(budget.bytes == 0)
        charges.close()
        #expect(demands() == [.gone, .gone])
    }

    @Test(arguments: ["FLUSHALL", "KV.SESSION CLOSE 1"])
    func `a command for all shards waits for earlier writes`(line: String) throws {
        let harness = try RESPHarness { $0.replies = ReplyBudget(bytesMax: 64 << 20) }
        harness.service.hold()
        _ = try harness.pipeline("APPEND before 1", line, "SET after 1")
        #expect(harness.service.value("after") == nil)
        harness.service.release()
        _ = try harness.received()
        #expect(harness.service.value("after") != nil)
    }

    @Test func `a long MGET that leaves in parts is one reply`() throws {
        let harness = try RESPHarness { $0.replies = ReplyBudget(bytesMax: 64 << 20) }
        let value = String(repeating: "v", count: 800_000)
        _ = try harness.call("SET", "k", value)
        let bulk = "$800000\r\n\(value)\r\n"
        let replies = try harness.send(encode(line: "MGET k none k k none k") + encode(line: "PING"))
        let isRight = replies == "*6\r\n\(bulk)$-1\r\n\(bulk)\(bulk)$-1\r\n\(bulk)+PONG\r\n"
        #expect(isRight)
    }
}
