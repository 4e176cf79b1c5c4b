import KVBase
import KVRequests
import Testing

@testable import KVRedisCommands

@Suite struct `commands on several keys` {
    private let harness: RESPHarness

    init() throws { harness = try RESPHarness() }

    /// Sends commands one after the other, and returns their answers.
    @discardableResult
    private func send(_ lines: String) throws -> [String] {
        try lines.split(separator: "; ").map { try harness.send(encode(line: String($0))) }
    }

    @Test(arguments: ["MGET a b", "EXISTS a b", "TOUCH a b", "DEL a b", "UNLINK a b"])
    func `join their requests`(line: String) throws {
        let harness = try RESPHarness()
        _ = try harness.send(encode(line: line))
        #expect(harness.service.lastItems.map(\.joinsPrevious) == [false, true])
    }

    @Test(arguments: [
        "MULTI; INCR a", "MULTI; DECRBY a 10; INCRBY b 10", "MULTI; HSET a f v; EXPIRE a 9", "MULTI; GET a; HGETALL b",
        "MULTI; SET a 1; COPY b {b}2", "WATCH a; MULTI; SET b 1",
    ])
    func `are tried by the leader executor in an EXEC`(lines: String) throws {
        #expect(try send("\(lines); EXEC").last?.hasPrefix("*") == true)
        #expect(harness.service.lastItems.map(\.operation) == [.across])
    }

    @Test(arguments: [
        (ServiceError.changesTooMuch, "limits.atomic_bytes"), (.holdsTooMuch, "limits.atomic_bytes"),
        (.repliesTooMuch, "limits.atomic_bytes"), (.repliesTooLong, "limits.atomic_bytes"),
        (.readsTooMuch, "limits.atomic_read_bytes"),
    ])
    func `name the setting if they are too large`(error: ServiceError, setting: String) throws {
        harness.service.fail(with: error)
        #expect(try send("COPY {t}a {t}b")[0].contains(setting))
    }

    @Test(arguments: [ServiceError.listingApart, .apart("'a'", in: GroupID(1), "'b'", in: GroupID(2))])
    func `pass on the leader's refusal as CROSSSLOT`(error: ServiceError) throws {
        harness.service.fail(with: error)
        #expect(try send("RENAME a b; EVAL return 2 a b").allSatisfy { $0.hasPrefix("-CROSSSLOT ") })
    }

    @Test(arguments: [
        ("MULTI; GET a; GET b; EXEC", false), ("SUNION a b", false), ("EVAL_RO return 2 a b", false), ("SORT a", false),
        ("BITFIELD a GET u8 0", false), ("MULTI; GET a; SET b 1; EXEC", true), ("SORT a STORE b", true),
        ("BITFIELD a SET u8 0 1", true), ("EVAL return 2 a b", true), ("DEL a b", true),
    ])
    func `have an unknown outcome only if they may write`(lines: String, mayWrite: Bool) throws {
        harness.service.fail(with: ServiceError(.unknownOutcome, "no majority confirmed the write"))
        #expect(try send(lines).last?.hasPrefix(mayWrite ? "-UNKNOWN no majority" : "-TRYAGAIN the read") == true)
    }
}
