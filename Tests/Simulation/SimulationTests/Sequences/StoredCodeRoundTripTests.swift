import KVBase
import KVSimulation
import Testing

@testable import KVClusterSimulation

@Suite struct StoredCodeRoundTripTests {
    @Test func `a pipeline of FCALLs takes a few round trips, and notices FUNCTION DELETE`() throws {
        let (redis, node) = (try ScriptedRedis(), ScriptedRedis.leader)
        // In `ShortForm`, `^20` is a space and `^0a` is a newline.
        let library = "#!lua^20name=l^0aredis.register_function('f',function(k)return^20redis.call('incr',k[1])end)"
        try redis.ask(["FUNCTION LOAD \(library)", "FCALL f 1 n", "FCALL f 1 n"], at: node)
        redis.placed.separate([node], byRoundTrip: .milliseconds(20))
        let start = redis.placed.world.now
        let errors = try redis.ask((0..<100).map { "FCALL f 1 n:\($0)" }, at: node).compactMap(\.errorLine)
        let roundTrips = Double(redis.placed.world.now - start) / 20_000_000
        #expect(errors.isEmpty)
        #expect(roundTrips < 6)
        let replies = try redis.ask(["FCALL f 1 n", "FUNCTION DELETE l", "FCALL f 1 n"], at: node)
        #expect(replies.map { $0.errorLine != nil } == [false, false, true])
    }
}
