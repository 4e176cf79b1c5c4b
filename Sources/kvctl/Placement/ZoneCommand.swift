import ArgumentParser
import KVClient

/// Shows and changes the roles of zones.
struct ZoneCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "zone",
        abstract: "Show or change the roles of zones: a standby site, and preferred zones for leaders.",
        discussion: """
            A node's zone is its setting node.zone. The nodes of standby zones hold one replica of each group, which \
            does not vote. The other zones are the main site. See docs/operations/regions.md.
            """,
        subcommands: [ZoneList.self, ZoneStandby.self, ZonePrefer.self, ZoneSwitch.self],
        defaultSubcommand: ZoneList.self
    )

    /// Rejects the names that a request cannot carry.
    fileprivate static func check(_ zones: [String]) throws {
        guard let bad = zones.first(where: { $0.isEmpty || $0.contains(",") }) else { return }
        throw ValidationError("'\(bad)' is not the name of a zone; separate several zones with spaces")
    }
}

private struct ZoneList: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "list",
        abstract: "List the zones with their roles and replicas, and show the progress of a change.",
        discussion: "The numbers of voters, leaders and standby replicas include group 0."
    )
    @OptionGroup var global: GlobalOptions

    func run() async throws {
        try await global.performOverHTTP { session in
            let zones = try await session.client.perform(AdminRequest(\.zones.list))
            let outdated = CtlFailure.partial("no leader of group 0 answers, so this view may be outdated")
            try present(zones, failure: zones.driver == nil ? outdated : nil, text: ZoneText.list(zones))
        }
    }
}

private struct ZoneStandby: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "standby",
        abstract: "Make zones a standby, whose nodes follow every group without voting.",
        discussion: """
            Run this command first, and then 'kvctl member add' for each host in these zones. If the zones have \
            members already, their voters move to the main site. Every node needs a node.zone. The command turns \
            placement on if the main site has at most five voters. That cannot be undone.
            """
    )
    @OptionGroup var order: OrderOptions
    @OptionGroup var waiting: WaitOptions
    @Argument(help: "Add these zones to the standby.") var zones: [String]
    @Flag(name: .long, help: "Return the zones to the main site instead, so that their nodes get voters.")
    var cancel = false

    func validate() throws { try ZoneCommand.check(zones) }

    func run() async throws {
        let request = AdminRequest(
            \.zones.standby,
            body: StandbyBody(zones: zones, cancel: cancel, dryRun: order.dryRun)
        )
        let subject =
            cancel ? "return \(ZoneText.names(zones)) to the main site" : "make \(ZoneText.names(zones)) a standby"
        try await order.give(request, subject, waiting, goals: ["zones", "standby"])
    }
}

private struct ZonePrefer: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "prefer",
        abstract: "Keep the leaders of all groups in these zones, while the zones have healthy voters.",
        discussion: """
            The zones replace any earlier preference. Each group keeps a voter in one of them if it can, so they \
            need room for a copy of the data. The command turns placement on if the cluster has at most five \
            voters. That cannot be undone.
            """
    )
    @OptionGroup var order: OrderOptions
    @OptionGroup var waiting: WaitOptions
    @Argument(help: "Prefer these zones.") var zones: [String] = []
    @Flag(name: .customLong("none"), help: "Prefer no zone, so that leaders are spread over the whole main site.")
    var prefersNone = false

    func validate() throws {
        guard zones.isEmpty == prefersNone else { throw ValidationError("give either the zones to prefer, or --none") }
        try ZoneCommand.check(zones)
    }

    func run() async throws {
        let request = AdminRequest(\.zones.prefer, body: PreferenceBody(zones: zones, dryRun: order.dryRun))
        try await order.give(
            request,
            "prefer \(prefersNone ? "no zone" : ZoneText.names(zones))",
            waiting,
            goals: ["leaders"]
        )
    }
}

private struct ZoneSwitch: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "switch",
        abstract: "Make the standby the main site, and the main site the standby, without losing a write.",
        discussion: """
            Both sites must be running. The named zones become the main site, and all other zones the standby. \
            Repeating the command changes nothing. To go back, even half way, run it with the former zones.
            """
    )
    @OptionGroup var order: OrderOptions
    @OptionGroup var waiting: WaitOptions
    @Argument(help: "Make these zones the main site.") var zones: [String]
    @Flag(name: .long, help: "Switch even if the new main site has fewer nodes than a group has voters.")
    var acceptFewerReplicas = false

    func validate() throws { try ZoneCommand.check(zones) }

    func run() async throws {
        let body = SwitchBody(zones: zones, acceptFewerReplicas: acceptFewerReplicas, dryRun: order.dryRun)
        let subject = "switch the main site to \(ZoneText.names(zones))"
        try await order.give(
            AdminRequest(\.zones.switchSites, body: body),
            subject,
            waiting,
            goals: ["zones", "standby"]
        )
    }
}

extension OrderOptions {
    /// Submits a change of roles; it is done once no work remains for these goals of the placement driver.
    fileprivate func give(
        _ request: AdminRequest<PlacementPlan>,
        _ subject: String,
        _ waiting: WaitOptions,
        goals: Set<String>
    ) async throws {
        try await perform { session in
            if goals.contains("standby") { await warnOfUnfitStandby(session.client) }
            var plan = try await session.client.perform(request)
            if dryRun { return try await preview(plan, session) }
            let watch = ZoneWatch(goals: goals)
            var outcome = plan.isChanged ? "done" : "already done, nothing was changed"
            if waiting.wait {
                // Say what is at stake before the wait, which may be long.
                if printsTable { write(exchange(&plan.notes, with: []).map { "note: \($0)\n" }.joined()) }
                if try await watch.wait(subject, session.client, within: waiting.limit(global)) { outcome = "done" }
                plan.result = (try? await session.client.placement()) ?? plan.result
            } else if await !watch.isDone(session.client) {
                outcome = "accepted (\(PlacementText.work(plan))); 'kvctl zone list' shows the progress"
            }
            if printsTable, plan.lossesSurvivedAfter < plan.lossesSurvivedBefore {
                write(PlacementText.tolerance(plan))
            }
            try report(plan, "\(subject): \(outcome)")
        }
    }
}
