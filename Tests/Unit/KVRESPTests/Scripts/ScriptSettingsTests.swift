import KVRedisCommands
import Testing

@Suite struct `the settings of scripts` {
    @Test(arguments: [("while true do end", "script_steps"), ("return #('x'):rep(3e6)", "script_memory")])
    func `an error names the setting`(script: String, setting: String) throws {
        let harness = try RESPHarness { ($0.scripts.stepsMax, $0.scripts.memoryBytesMax) = (5_000_000, 2 << 20) }
        #expect(try eval(harness, script, ["k"]).contains("raise limits.\(setting),"))
    }

    @Test(arguments: [(16, "raise limits.atomic_bytes"), (32, ":17\r\n")])
    func `the reply of a command may be as long as the setting says`(mebibytes: Int, answer: String) throws {
        let harness = try RESPHarness { $0.scripts.replyBytesMax = mebibytes << 20 }
        _ = try harness.call("SET", "k", String(repeating: "v", count: 1 << 20))
        let keys = Array(repeating: "k", count: 17)
        #expect(try eval(harness, "return #redis.call('MGET', unpack(KEYS))", keys).contains(answer))
    }
}
