import ArgumentParser
import KVClient

// The `group` and `member` subcommands for overriding the placement driver manually.

struct GroupMoveCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "move",
        abstract: "Move one replica of a group to another node, and pin the group.",
        discussion: "The old replica is deleted only after the new replica has caught up."
    )
    @OptionGroup var order: OrderOptions
    @OptionGroup var waiting: WaitOptions
    @Argument(help: "Move the group with this number.") var group: UInt32
    @Option(help: ArgumentHelp("Take the replica from this node.", valueName: "node")) var from: String
    @Option(help: ArgumentHelp("Put the replica on this node.", valueName: "node")) var to: String

    func validate() throws { try MemberChanges.check(from, to) }

    func run() async throws {
        try await order.perform { session in
            let from = try await session.client.memberID(like: from)
            let to = try await session.client.memberID(like: to)
            try await order.give(
                .move(group: String(group), from: from, to: to),
                session,
                "move group \(group) from node \(from) to node \(to)",
                waiting,
                for: .moved(group: String(group), from: from, to: to)
            )
            if !order.dryRun, printsTable {
                write("the group is pinned; 'kvctl group unpin \(group)' lets balancing move it again\n")
            }
        }
    }
}

struct GroupPinCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "pin",
        abstract: "Exclude a group from balancing. Repairs and drains still move it."
    )
    @OptionGroup var order: OrderOptions
    @Argument(help: "Pin the group with this number.") var group: UInt32

    func run() async throws {
        try await order.perform { session in
            try await order.give(.pin(group: String(group)), session) { _ in "group \(group) is pinned" }
        }
    }
}

struct GroupUnpinCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(commandName: "unpin", abstract: "Let balancing move a group again.")
    @OptionGroup var order: OrderOptions
    @Argument(help: "Unpin the group with this number.") var group: UInt32

    func run() async throws {
        try await order.perform { session in
            try await order.give(.unpin(group: String(group)), session) { _ in "group \(group) is unpinned" }
        }
    }
}

struct GroupRemoveCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "remove",
        abstract: "Remove a group that owns no shards.",
        discussion: "Empty the group with 'kvctl shard leave' first. Its number is never used again."
    )
    @OptionGroup var order: OrderOptions
    @OptionGroup var waiting: WaitOptions
    @Argument(help: "Remove the group with this number.") var group: UInt32

    func run() async throws {
        let group = String(group)
        try await order.perform { session in
            try await order.give(
                .removeGroup(group),
                session,
                "remove group \(group)",
                waiting,
                for: .removed(group: group)
            )
        }
    }
}

struct MemberDrainCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "drain",
        abstract: "Move all data off a node. It stays a member and keeps serving clients.",
        discussion: "'kvctl member remove' drains a node automatically. A restart does not need a drain."
    )
    @OptionGroup var order: OrderOptions
    @OptionGroup var waiting: WaitOptions
    @Argument(help: "Select the member by its id, or by a prefix of its address or incarnation.") var node: String
    @Flag(name: .long, help: "End the drain, so that the cluster fills the node again.") var cancel = false

    func validate() throws { try MemberChanges.check(node) }

    func run() async throws {
        try await order.perform { session in
            let node = try await session.client.memberID(like: node)
            if cancel {
                try await order.give(.cancelDrain(node: node), session, "refill node \(node)", waiting, for: .rest)
            } else {
                try await order.give(
                    .drain(node: node),
                    session,
                    "drain node \(node)",
                    waiting,
                    for: .emptied(node: node)
                )
            }
        }
    }
}
