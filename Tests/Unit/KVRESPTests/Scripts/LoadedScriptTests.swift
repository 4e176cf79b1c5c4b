import KVFakeService
import KVRequests
import NIOCore
import NIOEmbedded
import Testing

@testable import KVRedisCommands

@Suite struct `loaded scripts` {
    private let digest = "e0e1f9fabfc9d4800c877a703b823ac0578ff8db"
    private let one: RESPHarness
    private let other: RESPHarness

    init() throws {
        one = try RESPHarness()
        other = try RESPHarness(sharing: one)
        #expect(try one.call("SCRIPT", "LOAD", "return 1") == "$40\r\n\(digest)\r\n")
    }

    private func transact(at node: RESPHarness, _ commands: [String]...) throws -> String {
        try node.send(([["MULTI"]] + commands + [["EXEC"]]).flatMap { encode($0) })
    }

    @Test func `they work at every node until SCRIPT FLUSH`() throws {
        _ = try one.call("FLUSHALL")
        #expect(try other.call("EVALSHA", digest, "0") == ":1\r\n")
        #expect(try RESPHarness(sharing: one).call("SCRIPT", "EXISTS", digest, "x") == "*2\r\n:1\r\n:0\r\n")
        #expect(try one.call("SCRIPT", "FLUSH") == "+OK\r\n")
        for node in [one, other] { #expect(try node.call("EVALSHA", digest, "0").hasPrefix("-NOSCRIPT")) }
    }

    @Test func `the texts of EVAL do not push them out`() throws {
        for number in 2..<1_030 { _ = try eval(one, "return \(number)") }
        #expect(try one.call("EVALSHA", digest, "0") == ":1\r\n")
    }

    @Test func `a transaction finds, flushes and loads them`() throws {
        #expect(try transact(at: other, ["EVALSHA", digest, "0"]) == "+OK\r\n+QUEUED\r\n*1\r\n:1\r\n")
        let second = ScriptCache.digest(Array("return 2".utf8))
        #expect(try transact(at: other, ["SCRIPT", "FLUSH"], ["SCRIPT", "LOAD", "return 2"]).contains(second))
        #expect(try one.call("SCRIPT", "EXISTS", digest, second) == "*2\r\n:0\r\n:1\r\n")
    }

    @Test func `above the setting, only new ones are refused`() throws {
        let small = try RESPHarness(sharing: one) { $0.scripts.loadedBytesMax = 500 }
        #expect(try small.call("SCRIPT", "LOAD", "return 2").contains("limits.loaded_script_bytes"))
        #expect(try transact(at: small, ["SCRIPT", "LOAD", "return 2"]).contains("EXECABORT"))
        #expect(try small.call("SCRIPT", "LOAD", "return 1").hasPrefix("$40"))
        _ = try one.call("SCRIPT", "FLUSH")
        #expect(try small.call("SCRIPT", "LOAD", "return 2").hasPrefix("$40"))
    }

    @Test func `a flush that is noticed late spares a later EVAL`() throws {
        _ = try one.call("SCRIPT", "FLUSH")
        _ = try eval(other, "return 1")
        #expect(try other.call("EVALSHA", digest, "0") == ":1\r\n")
    }

    @Test func `a lease saves the read, and a flush waits for its end`() throws {
        let node = try RESPHarness(sharing: one) { $0.scripts.leaseMilliseconds = 100 }
        _ = try node.call("EVALSHA", digest, "0")
        let before = node.service.counts.requests
        #expect(try node.call("EVALSHA", digest, "0") == ":1\r\n" && node.service.counts.requests == before)
        #expect(try node.call("SCRIPT", "FLUSH") == "")
        node.channel.embeddedEventLoop.advanceTime(by: .milliseconds(100))
        #expect(try node.received() == "+OK\r\n")
    }

    @Test func `a lease in use is renewed before it ends, and the renewal notices a flush`() throws {
        let node = try RESPHarness(sharing: one) { $0.scripts.leaseMilliseconds = 100 }
        _ = try node.call("EVALSHA", digest, "0")
        let before = node.service.counts.requests
        for _ in 0..<4 {
            node.channel.embeddedEventLoop.advanceTime(by: .milliseconds(40))
            #expect(
                try node.send(encode(["EVALSHA", digest, "0"]) + encode(["EVALSHA", digest, "0"])) == ":1\r\n:1\r\n"
            )
        }
        #expect(node.service.counts.requests == before + 4)
        // This node has no lease to wait for, so the next call shows that it runs before the renewal is answered.
        _ = try one.call("SCRIPT", "FLUSH")
        node.channel.embeddedEventLoop.advanceTime(by: .milliseconds(40))
        #expect(try node.call("EVALSHA", digest, "0") == ":1\r\n")
        #expect(try node.call("EVALSHA", digest, "0").hasPrefix("-NOSCRIPT"))
    }

    @Test func `with full disks, a node keeps a new one for itself`() throws {
        one.service.fail(with: ServiceError(.diskFull, "the disk of the leader is full"))
        #expect(try one.call("SCRIPT", "LOAD", "return 2").hasPrefix("$40"))
        #expect(try one.call("EVALSHA", ScriptCache.digest(Array("return 2".utf8)), "0") == ":2\r\n")
    }

    @Test func `without their group, a known one runs and an unknown one is not called missing`() throws {
        one.service.fail(with: ServiceError(.noLeader, "nobody leads"))
        #expect(try one.call("EVALSHA", digest, "0") == ":1\r\n")
        #expect(try other.call("EVALSHA", digest, "0").contains("nobody leads"))
    }
}
