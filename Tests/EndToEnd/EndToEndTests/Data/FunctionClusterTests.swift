import Foundation
import KVHistoryClient
import Testing

extension EndToEnd {
    @Suite struct `functions in a cluster` {
        @Test func `a library serves every node, with keys of several slots, and survives its leader`() throws {
            try TestCluster.run(isPatient: false) { cluster in
                let library = """
                    #!lua name=jobs
                    redis.register_function('add', function(keys, args)
                        local id = redis.call('INCR', keys[1])
                        redis.call('HSET', 'job:' .. id, 'name', cjson.decode(args[1]).name)
                        return redis.call('RPUSH', keys[2], id)
                    end)
                    """
                let clients = try cluster.nodes.map { try RESPConnection(port: $0.resp, within: 30) }
                #expect(try clients[0].ask("FUNCTION", "LOAD", library) == .text("jobs"))
                for (index, client) in clients.enumerated() {
                    let answer = try client.ask("FCALL", "add", "2", "ids", "waiting", #"{"name":"mail"}"#)
                    #expect(answer == .number(.init(index + 1)))
                }
                try cluster.expectEqualReplicas(askingNode: 1)
                let survivor = try cluster.killLeader() % 3 + 1
                #expect(try cluster.askUntilServed(survivor, ["HGET", "job:3", "name"]) == .text("mail"))
                let call = ["FCALL", "add", "2", "ids", "waiting", #"{"name":"later"}"#]
                #expect(try clients[survivor - 1].ask(call.map { Array($0.utf8) }) == .number(4))
            }
        }
    }
}
