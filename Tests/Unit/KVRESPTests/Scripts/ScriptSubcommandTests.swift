import KVRedisCommands
import Testing

@Suite struct `subcommands in scripts` {
    @Test(arguments: [
        "MEMORY USAGE text", "MEMORY USAGE list SAMPLES 0", "MEMORY USAGE none", "OBJECT ENCODING list",
        "OBJECT REFCOUNT text", "CLUSTER KEYSLOT text", "COMMAND GETKEYS GET text", "MEMORY USAGE", "MEMORY STATS",
        "OBJECT ENCODING", "OBJECT NOPE text", "CLUSTER KEYSLOT", "COMMAND GETKEYS", "PUBSUB NOPE", "XINFO STREAM",
    ])
    func `a script gets the same reply as a client`(line: String) throws {
        let harness = try RESPHarness()
        for setup in ["SELECT 3", "SET text abc", "RPUSH list a"] { _ = try harness.send(encode(line: setup)) }
        let call = ["EVAL", "return redis.pcall(unpack(ARGV))", "0"] + line.split(separator: " ").map(String.init)
        #expect(try harness.send(encode(call)) == harness.send(encode(line: line)))
    }

    @Test func `a size includes the script's own writes`() throws {
        let script = "redis.call('SET', KEYS[1], 'ab') return redis.call('MEMORY', 'USAGE', KEYS[1])"
        #expect(try eval(RESPHarness(), script, ["k"]) == ":67\r\n")
    }

    @Test func `a subcommand that waits for the node is refused`() throws {
        let harness = try RESPHarness { $0.role = .cluster }
        #expect(try eval(harness, "return redis.call('CLUSTER', 'NODES')").contains("not allowed from script"))
    }
}
