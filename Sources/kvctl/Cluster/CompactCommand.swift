import ArgumentParser
import KVClient

struct CompactCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "compact",
        abstract: "Compact all tables now, to free the space of deleted and overwritten values.",
        discussion: """
            Nodes compact automatically; this command forces a full compaction. Each node rewrites all its data once, \
            shard by shard, while it keeps serving clients. All nodes compact at the same time unless you select some \
            with --http-endpoints.
            """
    )
    @OptionGroup var global: GlobalOptions
    @Option(help: "Compact only this shard.") var shard: String?

    func run() async throws {
        try await global.performOverHTTP(changing: .administration) { session in
            let answers = await session.client.compact(
                shard: shard,
                within: max(global.timeout.duration, .seconds(3_600))
            )
            try showAnswers(answers) { endpoint, shards in
                let before = shards.reduce(0) { $0 &+ $1.bytesBefore }
                let after = shards.reduce(0) { $0 &+ $1.bytesAfter }
                return "\(endpoint): \(shards.count) shards, \(sizeText(before)) before, \(sizeText(after)) now\n"
            }
        }
    }
}
