import ArgumentParser
import KVBase
import KVClient
import KVPlacement
import SystemPackage

struct GroupCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "group",
        abstract: "Show, add, move or remove Raft groups.",
        subcommands: [
            GroupList.self, GroupShow.self, GroupAdd.self, GroupMoveCommand.self, GroupPinCommand.self,
            GroupUnpinCommand.self, GroupRemoveCommand.self, GroupRecoverCommand.self,
        ],
        defaultSubcommand: GroupList.self
    )
}

/// One group's state, merged from the status of all nodes.
private struct GroupRow: Encodable {
    struct Replica: Encodable {
        let node: String
        let replica: String
        let role: String
        let term: UInt64
        let commitIndex: UInt64
        let appliedIndex: UInt64
    }

    let id: String
    let leader: String?
    let term: UInt64
    let shards: [String]
    let replicas: [Replica]

    static func all(_ answers: [NodeAnswer<NodeStatus>]) -> [GroupRow] {
        var byID: [String: [(node: String, group: NodeStatus.Group)]] = [:]
        for status in answers.compactMap(\.value) {
            for group in status.groups { byID[group.id, default: []].append((status.node, group)) }
        }
        return byID.ordered { (UInt64($0.key) ?? 0) < (UInt64($1.key) ?? 0) }.map { id, found in
            // Among replicas with the same term, prefer one that knows the leader, which a partitioned replica might
            // not know.
            let newest = found.max {
                ($0.group.term, $0.group.leader == nil ? 0 : 1) < ($1.group.term, $1.group.leader == nil ? 0 : 1)
            }
            return GroupRow(
                id: id,
                leader: newest?.group.leader,
                term: newest?.group.term ?? 0,
                shards: Set(found.flatMap(\.group.shards)).ordered { (UInt64($0) ?? 0) < (UInt64($1) ?? 0) },
                replicas: found.map { node, group in
                    Replica(
                        node: node,
                        replica: group.replica,
                        role: group.role,
                        term: group.term,
                        commitIndex: group.commitIndex,
                        appliedIndex: group.appliedIndex
                    )
                }
            )
        }
    }

    /// Queries the groups; `missing` explains why some nodes did not respond.
    static func ask(_ session: Session) async throws -> (groups: [GroupRow], missing: CtlFailure?) {
        try session.requireHTTP()
        let answers = await session.client.status()
        if let failure = ClientError(ofAll: answers) { throw failure }
        return (all(answers), .partial(ifAny: answers.compactMap(\.failure?.description)))
    }
}

/// Prints a view of the cluster, and says which nodes it lacks.
private func showView(_ view: some Encodable, missing: CtlFailure?, table: () -> Void) throws {
    try present(view, failure: missing) {
        table()
        if let missing { write("\(missing.message)\n", to: .standardError) }
    }
}

private struct GroupList: AsyncParsableCommand {
    static let configuration = CommandConfiguration(commandName: "list", abstract: "List all groups and their leaders.")
    @OptionGroup var global: GlobalOptions

    func run() async throws {
        try await global.perform { session in
            let (groups, missing) = try await GroupRow.ask(session)
            try showView(groups, missing: missing) {
                for group in groups {
                    write(
                        "group \(group.id): node \(group.leader ?? "?") leads in term \(group.term), \(group.replicas.count) replicas, "
                            + "\(group.shards.count) shards\n"
                    )
                }
            }
        }
    }
}

private struct GroupShow: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "show",
        abstract: "Show the role and progress of each replica in a group."
    )
    @OptionGroup var global: GlobalOptions
    @Argument(help: "Show the group with this number. Group 0 holds the cluster's metadata.") var group: String

    func run() async throws {
        try await global.perform { session in
            let (groups, missing) = try await GroupRow.ask(session)
            guard let found = groups.first(where: { $0.id == group }) else {
                let known = groups.map(\.id).joined(separator: ", ")
                throw CtlFailure.notFound("there is no group \(group); the groups are \(known)")
            }
            try showView(found, missing: missing) {
                write("group \(found.id), term \(found.term), shards \(found.shards.joined(separator: " "))\n")
                for replica in found.replicas {
                    write(
                        "  node \(replica.node)  replica \(replica.replica)  \(replica.role)  committed \(replica.commitIndex)  "
                            + "applied \(replica.appliedIndex)\n"
                    )
                }
            }
        }
    }
}

private struct GroupAdd: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "add",
        abstract: "Add an empty group.",
        discussion: """
            With placement on, the cluster adds groups automatically as it grows. With placement off, a group has a \
            replica on every node and cannot be removed.

            \(DividingCosts.text) Read docs/operations/placement.md first. On a terminal, the command asks \
            for confirmation.

            The new group owns no shards until you run 'kvctl shard join' or 'kvctl shard move'.
            """
    )
    @OptionGroup var order: OrderOptions
    @Option(help: ArgumentHelp("Put the new group on the same nodes as this group.", valueName: "group"))
    var like: UInt32?
    @Flag(name: .long, help: "Add the group without asking for confirmation.") var yes = false

    func validate() throws {
        if order.dryRun, like == nil { throw ValidationError("--dry-run needs --like") }
    }

    func run() async throws {
        try await order.perform { session in
            let isRemovable = (try? await session.client.placement().isEnabled) ?? false
            let warning =
                (isRemovable ? "" : "the group cannot be removed; ")
                + "transactions across groups are slower, and a plain MSET is atomic only within a group"
            if !yes, !order.dryRun {
                try Confirmation.require(
                    "Add a group to \(session.clusterText(.administration))? If you do, \(warning)."
                )
            }
            if let like {
                return try await order.give(.addGroup(like: String(like)), session) { plan in
                    let group = plan.group ?? "?"
                    return
                        "group \(group) is added; 'kvctl shard move SHARD --to \(group)' gives it a shard of group \(like)"
                }
            }
            let group = try await session.client.addGroup()
            try present(
                ["group": group],
                text: "group \(group) is added; 'kvctl shard join \(group)' gives it shards\n\(warning)\n"
            )
        }
    }
}

struct ShardCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "shard",
        abstract: "Show shards, split them, or move them between groups.",
        subcommands: [
            ShardList.self, ShardShow.self, ShardMoveCommand.self, ShardRebalanceCommand.self, ShardJoinCommand.self,
            ShardLeaveCommand.self, ShardSplitCommand.self,
        ],
        defaultSubcommand: ShardList.self
    )
}

/// A shard with its group and leader.
private struct ShardRow: Encodable {
    let shard: String
    let group: String
    let leader: String?
    let nodes: [String]
    /// The destination group; nil if the shard is not moving.
    let movingTo: String?
    /// The first and last slot; nil without the shard map.
    let slots: [Int]?

    private init(_ shard: String, in group: String, _ groups: [GroupRow], mapped: ClusterShards.Shard? = nil) {
        let owner = groups.first { $0.id == group }
        self.shard = shard
        self.group = group
        leader = owner?.leader
        nodes = owner?.replicas.map(\.node) ?? []
        movingTo = mapped?.movingTo
        slots = mapped.map { [$0.firstSlot, $0.lastSlot] }
    }

    /// Lists the shards from the shard map if it is available, or else from the nodes' status.
    static func all(_ groups: [GroupRow], isComplete: Bool, _ client: KVClient) async -> [ShardRow] {
        // If a node is silent and there is only one data group, the map is not worth a second timeout.
        let placement = isComplete || groups.count > 2 ? try? await client.shards() : nil
        // Prefer the shard map, because during a handover neither group reports the shard.
        let shards: [ShardRow] =
            if let placement {
                placement.shards.map { ShardRow($0.shard, in: $0.group, groups, mapped: $0) }
            } else {
                groups.flatMap { group in group.shards.map { ShardRow($0, in: group.id, groups) } }
            }
        return shards.ordered { (UInt64($0.shard) ?? 0) < (UInt64($1.shard) ?? 0) }
    }

    var line: String {
        "shard \(shard): group \(group), node \(leader ?? "?") leads, on nodes \(nodes.joined(separator: " "))"
            + (slots.map { ", slots \($0[0])-\($0[1])" } ?? "")
            + (movingTo.map { ", moving to group \($0)" } ?? "") + "\n"
    }
}

private struct ShardList: AsyncParsableCommand {
    static let configuration = CommandConfiguration(commandName: "list", abstract: "List all shards and their groups.")
    @OptionGroup var global: GlobalOptions

    func run() async throws {
        try await global.perform { session in
            let (groups, missing) = try await GroupRow.ask(session)
            let shards = await ShardRow.all(groups, isComplete: missing == nil, session.client)
            try showView(shards, missing: missing) {
                for shard in shards { write(shard.line) }
            }
        }
    }
}

private struct ShardShow: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "show",
        abstract: "Show a shard's group, leader and nodes."
    )
    @OptionGroup var global: GlobalOptions
    @Argument(help: "Show the shard with this number.") var shard: String

    func run() async throws {
        try await global.perform { session in
            let (groups, missing) = try await GroupRow.ask(session)
            let shards = await ShardRow.all(groups, isComplete: missing == nil, session.client)
            guard let found = shards.first(where: { $0.shard == shard }) else {
                throw CtlFailure.notFound("there is no shard \(shard)")
            }
            try present(found, text: found.line)
        }
    }
}
