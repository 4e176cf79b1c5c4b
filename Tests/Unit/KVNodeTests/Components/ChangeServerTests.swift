import KVBase
import KVRequests
import KVService
import Testing

@testable import KVRouting

struct ChangeServerTests {
    private let bench: ComponentBench
    private let server: ChangeServer
    private let page = Captured<ChangePage, ChangeFailure>()

    init() throws {
        bench = try ComponentBench()
        server = ChangeServer(bench.core, nil, ChangeReader(bench.core))
        bench.elect(NodeID(2))
        server.changes(ChangeQuery(.all, from: .now), completion: page.take)
        bench.run()
    }

    @Test func `a query from now starts at the newest revision of a remote replica`() {
        bench.answer([ShardChanges(shard: ShardID(0), floor: 3, newest: 8, through: 0)].encoded)
        #expect(page.value?.position.revisions == [8])
    }

    @Test func `ending the watches fails and forgets an open query`() {
        #expect(server.changeCounts.openQueries == 1)
        server.endWatches(with: .cutOff)
        #expect(page.error != nil && server.changeCounts.openQueries == 0)
    }
}
