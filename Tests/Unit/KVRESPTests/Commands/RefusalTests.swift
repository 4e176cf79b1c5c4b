import KVBase
import KVFakeService
import NIOCore
import Testing

@testable import KVRedisCommands

@Suite struct RefusalTests {
    @Test(arguments: ["SAVE", "SHUTDOWN"])
    func `a command that Redis bans from transactions aborts one, and says what to use`(_ command: String) throws {
        let answer = try RESPHarness().pipeline("MULTI", command, "EXEC")
        #expect(answer.hasPrefix("+OK -ERR Command not allowed inside a transaction. "))
        #expect(answer.contains("kvctl") && answer.contains(" -EXECABORT "))
    }

    @Test func `a SORT pattern cannot form the name of a system key`() throws {
        let guarded = try GuardedHarness()
        let root = try guarded.client("root")
        let library = "#!lua name=l\nredis.register_function('f', function() return 1 end)"
        #expect(try guarded.harness.send(encode(["FUNCTION", "LOAD", library]), on: root.channel) == "$1\r\nl\r\n")
        let key = FunctionCatalog.key
        let push = Array("*3\r\n$5\r\nRPUSH\r\n$1\r\nl\r\n$\(key.count)\r\n".utf8) + key + Array("\r\n".utf8)
        #expect(try guarded.harness.send(push, on: root.channel) == ":1\r\n")
        #expect(try root.ask("SORT l BY nosort GET *").contains("cannot start with the reserved bytes"))
    }
}
