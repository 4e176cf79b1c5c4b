import ArgumentParser
import KVClient

struct ShardSplitCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "split",
        abstract: "Split a shard's slots into two halves.",
        discussion: "The upper half becomes a new shard in the same group. A split cannot be cancelled or undone."
    )
    @OptionGroup var global: GlobalOptions
    @OptionGroup var waiting: WaitOptions
    @Argument(help: "Split the shard with this number.") var shard: String
    @Flag(name: .long, help: "Show the planned halves without splitting.") var dryRun = false

    func run() async throws {
        try await global.performOverHTTP(changing: dryRun ? nil : .administration) { session in
            let halves = try await session.client.splitShard(shard, isDryRun: dryRun)
            if waiting.wait, !dryRun { try await wait(for: halves, session.client) }
            try present(halves) {
                write("shard \(halves.shard): keeps slots \(halves.firstSlot)-\(halves.cut - 1)\n")
                write("shard \(halves.newShard): takes slots \(halves.cut)-\(halves.lastSlot)\n")
                if dryRun {
                    write("dry run: nothing was changed\n")
                } else {
                    write(waiting.wait ? "done\n" : "accepted; 'kvctl shard list' shows the new shard when it exists\n")
                }
            }
        }
    }

    private func wait(for halves: ShardHalves, _ client: KVClient) async throws {
        let limit = waiting.limit(global)
        try await awaitChange(every: .milliseconds(50), until: .now + limit) {
            (try? await client.shards())?.shards.contains { $0.shard == halves.newShard } == true
        } otherwise: {
            "shard \(halves.shard) was not split within \(limit); the split continues, so do not repeat it, but check 'kvctl status'"
        }
    }
}
