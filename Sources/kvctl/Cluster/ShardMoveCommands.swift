import ArgumentParser
import KVClient

// Commands that move shards between groups. The cluster finishes a recorded move even if kvctl is interrupted.

/// Shared code of the commands that move shards.
private enum ShardMoves {
    static func carryOut(
        _ global: GlobalOptions,
        _ waiting: WaitOptions,
        _ change: ShardChange,
        isDryRun: Bool = false
    ) async throws {
        try await global.performOverHTTP(changing: isDryRun ? nil : .administration) { session in
            let isWaiting = waiting.wait && !isDryRun
            let before = isWaiting ? try await session.client.shards().shards : []
            let (moves, isChanged) = try await session.client.moveShards(change, isDryRun: isDryRun)
            if isWaiting, !moves.isEmpty {
                try await wait(session.client, moves, from: before, waiting.limit(global))
            }
            try present(moves) {
                for move in moves { write("shard \(move.shard): from group \(move.from) to group \(move.to)\n") }
                if moves.isEmpty, !isChanged {
                    write("no shard needs to move\n")
                } else if isDryRun {
                    write("dry run: nothing was changed\n")
                } else {
                    write(isWaiting ? "done\n" : "accepted; 'kvctl shard list' shows the progress\n")
                }
            }
        }
    }

    /// Waits until all shards have arrived, or a move is aborted.
    ///
    /// `before` holds each shard's epoch from before the change. A move raises the epoch by one, and an abort raises it
    /// further. An unchanged epoch means that the responding node has not seen the move yet.
    private static func wait(
        _ client: KVClient,
        _ moves: [ShardMove],
        from before: [ClusterShards.Shard],
        _ limit: Duration
    ) async throws {
        let attempts = Dictionary(before.map { ($0.shard, $0.epoch + 1) }) { one, _ in one }
        var left = moves.map(\.shard)
        try await awaitChange(every: .milliseconds(100), until: .now + limit) {
            guard let known = try? await client.shards() else { return false }
            let open = moves.filter { move in
                known.shards.first { $0.shard == move.shard }.map { $0.group != move.to || $0.movingTo != nil }
                    ?? true
            }
            if open.isEmpty, await client.haveArrived(moves) { return true }
            if let stays = open.first(where: { move in
                known.shards.contains {
                    $0.shard == move.shard && $0.movingTo == nil && $0.epoch > attempts[move.shard, default: 0]
                }
            }) {
                throw CtlFailure(
                    .partial,
                    "given_up",
                    "the move of shard \(stays.shard) was aborted, and the shard stays in its group; check 'kvctl alarm list', then try again"
                )
            }
            left = (open.isEmpty ? moves : open).map(\.shard)
            return false
        } otherwise: {
            "shards \(left.joined(separator: ", ")) have not moved within \(limit); the moves continue, and 'kvctl shard list' shows the progress"
        }
    }
}

struct ShardMoveCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "move",
        abstract: "Move a shard to another group.",
        discussion: "To cancel a move in progress, pass the shard's current group to --to."
    )
    @OptionGroup var global: GlobalOptions
    @OptionGroup var waiting: WaitOptions
    @Argument(help: "Move the shard with this number.") var shard: String
    @Option(name: .long, help: ArgumentHelp("Move the shard to this group.", valueName: "group")) var to: String
    @Flag(name: .long, help: "Show the planned moves without making them.") var dryRun = false

    func run() async throws {
        try await ShardMoves.carryOut(global, waiting, .move(shard: shard, to: to), isDryRun: dryRun)
    }
}

struct ShardRebalanceCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "rebalance",
        abstract: "Spread the shards evenly over the groups that own shards, with as few moves as possible."
    )
    @OptionGroup var global: GlobalOptions
    @OptionGroup var waiting: WaitOptions
    @Flag(name: .long, help: "Show the planned moves without making them.") var plan = false

    func run() async throws {
        try await ShardMoves.carryOut(global, waiting, .rebalance, isDryRun: plan)
    }
}

struct ShardJoinCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "join",
        abstract: "Give a group its share of the shards."
    )
    @OptionGroup var global: GlobalOptions
    @OptionGroup var waiting: WaitOptions
    @Argument(help: "Move shards to the group with this number.") var group: String
    @Flag(name: .long, help: "Show the planned moves without making them.") var dryRun = false

    func run() async throws {
        try await ShardMoves.carryOut(global, waiting, .join(group: group), isDryRun: dryRun)
    }
}

struct ShardLeaveCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "leave",
        abstract: "Move all of a group's shards to the other groups."
    )
    @OptionGroup var global: GlobalOptions
    @OptionGroup var waiting: WaitOptions
    @Argument(help: "Empty the group with this number.") var group: String
    @Flag(name: .long, help: "Show the planned moves without making them.") var dryRun = false

    func run() async throws {
        try await ShardMoves.carryOut(global, waiting, .leave(group: group), isDryRun: dryRun)
    }
}
