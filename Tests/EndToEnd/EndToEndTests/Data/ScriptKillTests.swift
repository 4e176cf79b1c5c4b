import KVHistoryClient
import KVTestSupport
import Testing

extension EndToEnd {
    @Suite struct `killing a script` {
        @Test func `reaches the leader from every node, and undoes the script's writes`() throws {
            let settings = ["limits.script_steps=100000000000", "limits.script_time=100s", "request.timeout=120s"]
            try TestCluster.run(settings: settings) { cluster in
                let endless = "redis.call('SET', KEYS[1], 'changed') redis.call('RPUSH', 'list', 1) while true do end"
                for node in cluster.nodes {
                    let runner = try RESPConnection(port: node.resp, within: 150)
                    let killer = try RESPConnection(port: node.resp, within: 150)
                    try killer.run("SET key kept", "CONFIG SET busy-reply-threshold 200")
                    try runner.send(["EVAL", endless, "1", "key"].map { Array($0.utf8) })
                    #expect(try Poll.until(60) { try killer.ask("PING").plain.contains("BUSY") })
                    #expect(try killer.pipeline("SCRIPT KILL") == ["OK"])
                    #expect(try runner.answer().plain.contains("Script killed by user"))
                    #expect(try runner.pipeline("GET key; EXISTS list") == ["kept", "0"])
                }
                try cluster.expectEqualReplicas(askingNode: 1)
            }
        }
    }
}
