import ArgumentParser
import KVClient
import KVConfiguration
import KVPosix
import KVSetup

struct HostJoinCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "join",
        abstract: "Make hosts of the folder members of the cluster, optionally as a standby.",
        discussion: """
            This runs 'kvctl member add' for each host, with its id and address from the folder. The default context \
            is the one that 'kvctl init' created. If the command is interrupted, run it again.
            """
    )

    @OptionGroup var global: GlobalOptions
    @OptionGroup var waiting: WaitOptions
    @Argument(help: ArgumentHelp("Select the hosts by their node ids or addresses.", valueName: "host"))
    var hosts: [String]
    @Flag(help: "First make the hosts' zones a standby, as 'kvctl zone standby' does.") var standby = false
    @Option(help: ArgumentHelp("Read the cluster's files in this folder.", valueName: "folder"), completion: .directory)
    var dir = SetupOptions.directoryDefault

    func run() async throws {
        var (options, nodes) = (global, [ClusterPlan.Node]())
        try global.local.perform {
            let setup = try SetupFolder(absolutePath(dir), PosixFileSystem())
            nodes = try setup.plan.nodes(named: hosts)
            if options.context == nil, options.endpoints == nil, options.httpEndpoints == nil {
                options.context = try Contexts.read().names(of: setup).first ?? setup.plan.name
            }
        }
        try await options.performOverHTTP(changing: .administration) { try await join(nodes, $0.client) }
    }

    private func join(_ nodes: [ClusterPlan.Node], _ client: KVClient) async throws {
        let subject = "add \(nodesText(nodes.map { "\($0.id)" }))" + (standby ? " to the standby" : "")
        let limit = waiting.limit(global)
        let deadline = ContinuousClock.now + limit
        func awaitMembers(_ some: [ClusterPlan.Node]) async throws {
            guard waiting.wait else { return }
            _ = try await MemberChanges.wait(client, limit, until: deadline, subject) { list in
                some.allSatisfy { node in
                    list.members.contains { $0.id == "\(node.id)" && $0.isSteady && $0.isReachable }
                }
            }
        }
        if standby { try await makeStandby(nodes, client) }
        // Without placement, the cluster accepts one change at a time.
        let addsTogether = try await client.placement().isEnabled
        for node in nodes {
            _ = try await client.addMember("\(node.id)", peerAddress: node.host.endpoint(.peer).description)
            if !addsTogether { try await awaitMembers([node]) }
        }
        try await awaitMembers(nodes)
        if standby, waiting.wait {
            _ = try await ZoneWatch(goals: ["zones", "standby"]).wait(subject, client, within: deadline - .now)
        }
        if standby { await warnOfUnfitStandby(client) }
        let members = try await client.members()
        let outcome = waiting.wait ? "done" : "accepted; 'kvctl member list' shows the progress"
        try present(members, text: "\(subject): \(outcome)\n" + members.notes.map { "note: \($0)\n" }.joined())
    }

    private func makeStandby(_ nodes: [ClusterPlan.Node], _ client: KVClient) async throws {
        let known = try await client.perform(AdminRequest(\.zones.list)).zones
        let zones = try Self.standbyZones(of: nodes, among: known)
        let body = StandbyBody(zones: zones, cancel: false, dryRun: false)
        let plan = try await client.perform(AdminRequest(\.zones.standby, body: body))
        // This command adds the hosts itself, so the advice to add them would only confuse.
        let notes = plan.notes.filter { !$0.contains("'kvctl member add'") }
        if printsTable { write(notes.map { "note: \($0)\n" }.joined()) }
    }

    /// The zones of the nodes; refuses a zone of the main site, whose other nodes would lose their votes.
    private static func standbyZones(of nodes: [ClusterPlan.Node], among known: [ClusterZones.Zone]) throws -> [String]
    {
        var zones: [String] = []
        for node in nodes {
            guard let zone = node.host.zone else {
                throw CtlFailure.badRequest(
                    "node \(node.id) has no zone; run 'kvctl host remove \(node.id)', and add the host with ,zone=NAME"
                )
            }
            guard !known.contains(where: { $0.name == zone && $0.role != "standby" && !$0.nodes.isEmpty }) else {
                throw CtlFailure.badRequest(
                    "node \(node.id) is in zone \(zone), which belongs to the main site; omit --standby, or first run"
                        + " 'kvctl zone standby \(shellWord(zone))'"
                )
            }
            if !zones.contains(zone) { zones.append(zone) }
        }
        return zones
    }
}
