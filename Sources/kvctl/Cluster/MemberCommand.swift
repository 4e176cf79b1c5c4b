import ArgumentParser
import FoundationEssentials
import KVBase
import KVClient
import KVPlacement
import SystemPackage

struct MemberCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "member",
        abstract: "Show or change the members of the cluster.",
        discussion: """
            A change applies to the node's replicas in all groups. The cluster records the change and then carries it \
            out automatically. If a command is interrupted, you can safely run it again. A new node is a learner, \
            which does not vote, until it has caught up. A change that would lose the majority is refused.
            """,
        subcommands: [
            MemberListCommand.self, MemberAddCommand.self, MemberPromoteCommand.self, MemberRemoveCommand.self,
            MemberReplaceCommand.self, MemberDrainCommand.self, MemberTransferCommand.self, MemberStopCommand.self,
        ],
        defaultSubcommand: MemberListCommand.self
    )
}

/// Shared code of the commands that change members.
enum MemberChanges {
    /// Whether a membership change makes the placement driver move data onto a node or off it.
    enum Consequence {
        case filling
        case emptying
    }

    /// Submits a change.
    ///
    /// With `--wait`, shows its progress until `isDone` holds.
    static func carryOut(
        _ global: GlobalOptions,
        _ options: WaitOptions,
        _ what: String,
        member name: String? = nil,
        causing consequence: Consequence? = nil,
        replacedBy successor: String? = nil,
        _ change: (KVClient, String) async throws -> Bool,
        isDone: (ClusterMembers, String, KVClient) async -> Bool
    ) async throws {
        try await global.perform(changing: .administration) { session in
            var member = ""
            // A number is used as the id directly, even if that member no longer exists.
            if let name { member = UInt64(name) != nil ? name : try await session.client.memberID(like: name) }
            var formerZone: String?
            if successor != nil, printsTable {
                formerZone = try? await session.client.placement().nodes.first { $0.id == member }?.zone
            }
            let standby = StandbyWatch(client: session.client)
            let settles = options.wait && name != nil ? await standby.includes(member) : false
            var isChanged = try await change(session.client, member)
            if isChanged, consequence == .emptying, printsTable {
                for warning in await ZoneWarnings.ask(session.client) { write("note: \(warning)\n") }
            }
            if options.wait {
                let deadline = ContinuousClock.now + options.limit(global)
                if consequence == .emptying, await spreadPlacement(session.client) != nil {
                    let (_, hasWaited) = try await PlacementWatch.wait(
                        for: .emptied(node: member),
                        what,
                        session.client,
                        within: options.limit(global)
                    )
                    isChanged = isChanged || hasWaited
                }
                // If the command had to wait, report a change, even if an earlier command had already requested it.
                let hasWaited = try await wait(session.client, options.limit(global), until: deadline, what) {
                    await isDone($0, member, session.client)
                }
                isChanged = isChanged || hasWaited
                if settles { try await standby.settle() }
            }
            guard printsTable else { return try writeJSON(try await session.client.members()) }
            guard isChanged else { return write("\(what): already done, nothing was changed\n") }
            write(options.wait ? "\(what): done\n" : "\(what): accepted; 'kvctl member list' shows the progress\n")
            if let successor, let formerZone {
                let warnings = await ZoneWarnings.ask(session.client, replacing: formerZone, by: successor)
                for warning in warnings { write("note: \(warning)\n") }
            }
            if let consequence, let placement = await spreadPlacement(session.client) {
                let warnings = consequence == .filling ? (try? await session.client.members().notes) ?? [] : []
                write(notes(on: consequence, placement, warnings: warnings, hasWaited: options.wait))
            }
        }
    }

    /// The placement, if the cluster has a standby, or more nodes than replicas.
    private static func spreadPlacement(_ client: KVClient) async -> ClusterPlacement? {
        // Errors are ignored, because the change does not depend on the placement.
        guard let placement = try? await client.placement(), placement.isEnabled else { return nil }
        return placement.nodes.count > placement.replicas || !placement.standbyZones.isEmpty ? placement : nil
    }

    /// The remarks on a change; only the first node beyond the number of replicas gets the costs of dividing.
    static func notes(
        on consequence: Consequence,
        _ placement: ClusterPlacement,
        warnings: [String],
        hasWaited: Bool
    ) -> String {
        // With a standby, the node may be part of it. The driver still asks before it divides.
        let isFirst =
            consequence == .filling && placement.nodes.count == placement.replicas + 1 && placement.standbyZones.isEmpty
        let costs = isFirst && !warnings.contains { $0.contains(DividingCosts.text) } ? [DividingCosts.text] : []
        return (costs + warnings).map { "note: \($0)\n" }.joined()
            + (warnings.isEmpty ? note(on: consequence, placement, hasWaited: hasWaited) : "")
    }

    /// Says what the placement driver does next, or why it cannot.
    private static func note(on consequence: Consequence, _ placement: ClusterPlacement, hasWaited: Bool) -> String {
        if consequence == .emptying, hasWaited { return "" }
        if placement.isPaused { return "placement is paused, so no data moves until 'kvctl placement resume'\n" }
        return (consequence == .filling ? "the cluster fills the node" : "keep the node running until it is empty")
            + "; 'kvctl placement status --wait' follows the progress\n"
    }

    /// Rejects blank node names.
    static func check(_ names: String...) throws {
        guard names.contains(where: { $0.allSatisfy(\.isWhitespace) }) else { return }
        throw ValidationError("name a node: an id is a number from 1; see 'kvctl member list'")
    }

    /// Waits for a change; returns false if it was already complete.
    static func wait(
        _ client: KVClient,
        _ limit: Duration,
        until deadline: ContinuousClock.Instant,
        _ what: String,
        _ isDone: (ClusterMembers) async -> Bool
    ) async throws -> Bool {
        var (told, toldKind) = ("", "")
        let begun = ContinuousClock.now
        var toldAt = begun
        var last = "no node answers"
        var hasWaited = false
        try await awaitChange(every: .milliseconds(200), until: deadline) {
            guard let members = try? await client.members() else { return false }
            if await isDone(members) { return true }
            hasWaited = true
            let waits = MemberProgress.needsWaits(members) ? (try? await client.placement().waiting) ?? [] : []
            let progress = MemberProgress(members, await snapshots(for: members, client), waits)
            last = progress.line
            // Print immediately if the state has changed. If only the numbers have changed, print every two
            // seconds.
            let now = ContinuousClock.now
            // A new node needs a moment to connect. Stay quiet for three seconds, instead of telling the operator
            // to start a node that is already running.
            let isEarly = now < begun + .seconds(3) && members.members.contains { !$0.isSteady && !$0.isReachable }
            if printsTable, !isEarly, last != told, progress.kind != toldKind || now > toldAt + .seconds(2) {
                write("\(what): \(last)\n", to: .standardError)
                (told, toldKind, toldAt) = (last, progress.kind, now)
            }
            return false
        } otherwise: {
            "\(what): not done within \(limit): \(last); the change continues; run the same command again to keep waiting"
        }
        return hasWaited
    }

    /// The snapshot transfers to members that are catching up.
    private static func snapshots(for members: ClusterMembers, _ client: KVClient) async -> [NodeStatus.Snapshot] {
        guard MemberProgress.needsSnapshots(members) else { return [] }
        return await client.status(within: .seconds(1)).compactMap(\.value).flatMap(\.snapshots)
    }
}

struct MemberListCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "list",
        abstract: "List the members, their roles in each group, and any change in progress."
    )

    @OptionGroup var global: GlobalOptions

    func run() async throws {
        try await global.perform { session in
            let members = try await session.client.members()
            try present(members) { show(members) }
        }
    }

    /// Formats a member's replicas; with `isShort`, they are grouped by role, and only the largest lag is shown.
    static func groups(_ replicas: [ClusterMembers.Replica], isShort: Bool) -> String {
        let roles = Set(replicas.map(\.role)).ordered(by: >)
        let parts = isShort ? roles.map { role in replicas.filter { $0.role == role } } : replicas.map { [$0] }
        return parts.map { part in
            let lag = part.compactMap(\.lag).max() ?? 0
            return "\(PlacementText.ranges(part.map(\.group))) \(part[0].role)" + (lag > 0 ? " (\(lag) behind)" : "")
        }.joined(separator: isShort ? "; " : ", ")
    }

    private func show(_ members: ClusterMembers) {
        let titles = ["NODE", "PEER", "ROLE", "STATE", "REACHABLE", "GROUPS", "INCARNATION"]
        let isShort = members.members.contains { $0.replicas.count > 3 }
        let rows = members.members.map { member in
            [
                member.id, member.addresses["peer"] ?? "?", member.role, member.state,
                member.isReachable ? "yes" : "no",
                Self.groups(member.replicas, isShort: isShort),
                member.incarnation ?? "-",
            ]
        }
        writeTable(titles, rows, right: ["NODE"])
        write("cluster \(members.cluster), group 0 is led by node \(members.leader ?? "?")\n")
    }
}

struct MemberAddCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "add",
        abstract: "Add a node. The cluster then gives it its share of the data.",
        discussion:
            "Before or after this command, start the node with 'kvnode --config FILE --join HOST:PORT'. HOST:PORT is the peer address of any member."
    )

    @OptionGroup var global: GlobalOptions
    @OptionGroup var waiting: WaitOptions
    @Argument(
        help: "Add the node with this node.id. To reuse the id of a removed node, start with an empty data directory."
    ) var node: String
    @Argument(help: ArgumentHelp("Reach the new node at this peer address.", valueName: "host:port")) var peer: String
    @Flag(name: .long, help: "Keep the node a learner until you run 'kvctl member promote'.") var learner = false

    func validate() throws { try MemberChanges.check(node) }

    func run() async throws {
        let consequence = learner ? nil : MemberChanges.Consequence.filling
        try await MemberChanges.carryOut(global, waiting, "add node \(node)", causing: consequence) { client, _ in
            try await client.addMember(node, peerAddress: peer, staysLearner: learner)
        } isDone: { members, _, client in
            guard let member = members.members.first(where: { $0.id == node }), member.isSteady, member.isReachable
            else {
                return false
            }
            // Only learners need this check, because a node becomes a voter only after it has caught up.
            return learner ? await client.hasCaughtUp(member) : true
        }
    }
}

struct MemberPromoteCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(commandName: "promote", abstract: "Promote a learner to a voter.")

    @OptionGroup var global: GlobalOptions
    @OptionGroup var waiting: WaitOptions
    @Argument(help: "Select the learner by its id, or by a prefix of its address or incarnation.") var node: String

    func validate() throws { try MemberChanges.check(node) }

    func run() async throws {
        try await MemberChanges.carryOut(global, waiting, "promote node \(node)", member: node) { client, node in
            try await client.promoteMember(node)
        } isDone: { members, node, _ in
            members.members.first { $0.id == node }.map { $0.isSteady && $0.role != "learner" } ?? false
        }
    }
}

struct MemberRemoveCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "remove",
        abstract: "Remove a node from the cluster. Its data directory can never rejoin.",
        discussion: "The cluster first moves the node's data to other nodes. 'member drain --dry-run' shows the moves."
    )

    @OptionGroup var global: GlobalOptions
    @OptionGroup var waiting: WaitOptions
    @Argument(help: "Select the member by its id, or by a prefix of its address or incarnation.") var node: String

    func validate() throws { try MemberChanges.check(node) }

    func run() async throws {
        let what = "remove node \(node)"
        try await MemberChanges.carryOut(global, waiting, what, member: node, causing: .emptying) { client, node in
            try await client.removeMember(node)
        } isDone: { members, node, _ in
            !members.members.contains { $0.id == node }
        }
    }
}

struct MemberReplaceCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "replace",
        abstract: "Replace a member with a new node, atomically once the new node has caught up.",
        discussion: """
            If host 2 is gone, run 'replace 2 6 HOST:PORT' and start node 6 with --join. If host 2 only lost its data, \
            start it with an empty data directory and --join, then run 'replace 2 2'. You can omit the peer address if \
            it does not change.
            """
    )

    @OptionGroup var global: GlobalOptions
    @OptionGroup var waiting: WaitOptions
    @Argument(help: "Replace this member.") var old: String
    @Argument(help: "Give the id of the new node. For a host that lost its data, repeat the old id.") var new: String
    @Argument(help: ArgumentHelp("Reach the new node at this peer address.", valueName: "host:port")) var peer: String?
    @Flag(
        name: .long,
        help:
            "Replace a node under the same id, without waiting for its request to rejoin. Use this only if its data is lost."
    )
    var force = false

    func validate() throws { try MemberChanges.check(old, new) }

    func run() async throws {
        let what = "replace node \(old) by \(new)"
        try await MemberChanges.carryOut(global, waiting, what, member: old, replacedBy: new) { client, old in
            var address = peer
            if address == nil {
                let all = try await client.members().members
                address = (all.first { $0.id == old } ?? all.first { $0.id == new })?.addresses["peer"]
            }
            guard let address else {
                throw ClientError.httpStatus(404, message: "not_found: node \(old) is not a member")
            }
            return try await client.replaceMember(old, by: new, peerAddress: address, force: force)
        } isDone: { members, old, _ in
            let isGone = old == new || !members.members.contains { $0.id == old }
            return isGone && members.members.first { $0.id == new }?.isSteady == true
        }
    }
}

struct MemberTransferCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "transfer-leader",
        abstract: "Transfer the leadership of one group, or of all groups, to another node."
    )

    @OptionGroup var global: GlobalOptions
    @Option(name: .long, help: "Transfer only this group. Default: all that the new leader has.") var group: String?
    @Option(name: .long, help: "Make this node the leader. Default: chosen automatically.") var to: String?

    func run() async throws {
        try await global.perform(changing: .administration) { session in
            var target: String?
            if let to { target = try await session.client.memberID(like: to) }
            let transfers = try await session.client.transferLeadership(of: group, to: target)
            let failed = transfers.filter { $0.leader != $0.target }
            let failure = CtlFailure(.partial, "not_transferred", "leadership was not transferred; try again")
            try present(transfers, failure: failed.isEmpty ? nil : failure) {
                for transfer in transfers {
                    write(
                        "group \(transfer.group): asked node \(transfer.target), now led by node \(transfer.leader ?? "?")\n"
                    )
                }
                if transfers.isEmpty { write("nothing to hand over: no leader needs to change\n") }
            }
        }
    }
}

struct MemberStopCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "stop",
        abstract: "Stop a node gracefully: it transfers leadership, finishes its requests and exits."
    )

    @OptionGroup var global: GlobalOptions
    @Argument(help: "Select the member by its id, or by a prefix of its address or incarnation.") var node: String
    @Flag(name: .long, help: "Stop the node even if the remaining nodes are not a majority.") var force = false

    /// How long a node may take to transfer its leaderships, finish its requests and exit.
    private static let endsWithin = Duration.seconds(15)

    func validate() throws { try MemberChanges.check(node) }

    func run() async throws {
        try await global.perform(changing: .administration) { session in
            let node = try await session.client.memberID(like: node)
            let isAlone = try await session.client.members().members.count == 1
            try await session.client.stopNode(node, force: force)
            // Wait until the node is down. Otherwise a following stop command could still count it towards the
            // majority.
            var (hasEnded, isRunning) = (isAlone, false)
            let deadline = ContinuousClock.now + Self.endsWithin
            while !hasEnded, ContinuousClock.now < deadline {
                try await Task.sleep(for: .milliseconds(50))
                let seen = try? await session.client.members().members.first { $0.id == node }
                (hasEnded, isRunning) = (seen?.isReachable == false, seen?.isReachable == true)
            }
            guard !isRunning else {
                let problem = "node \(node) is still running \(Self.endsWithin) after it was asked to stop"
                throw CtlFailure.unfinished("\(problem); check its log before you stop another node")
            }
            try present(Nothing(), text: "node \(node) \(hasEnded && !isAlone ? "has stopped" : "is stopping")\n")
        }
    }
}
