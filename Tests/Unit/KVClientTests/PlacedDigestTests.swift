import FoundationEssentials
import KVClient
import Testing

@Suite struct `digests of groups on some of the nodes` {
    /// Compares the digests of several nodes, each of which holds the one shard given for it.
    ///
    /// The cluster has two shards, each with two replicas and ten keys.
    private func compare(_ shards: Int...) throws -> DigestComparison {
        let answers = try shards.enumerated().map { port, shard in
            let json = #"[{"group":\#(shard + 1),"shard":\#(shard),"keys":10,"replicas":2,"shardCount":2}]"#
            let digests = try JSONDecoder().decode([ShardDigest].self, from: Data(json.utf8))
            return NodeAnswer(endpoint: Endpoint(host: "h", port: port + 1), result: .success(digests), elapsed: .zero)
        }
        return DigestComparison(answers)
    }

    @Test func `each shard is compared among its replicas and counted once`() throws {
        let comparison = try compare(0, 0, 1, 1)
        #expect(comparison.areEqual && comparison.keys == 20)
    }

    @Test func `a missing replica or shard is a difference`() throws {
        #expect(try compare(0, 0, 1).differences == ["shard 1: only 1 of 2 nodes hold it"])
        #expect(try compare(0, 0).differences == ["the nodes that answered hold only 1 of 2 shards"])
    }
}
