import ArgumentParser
import KVClient
import KVPlacement

/// Shows and steers the placement driver.
struct PlacementCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "placement",
        abstract: "Show or control how the data is spread over the nodes.",
        discussion: """
            Each group has replicas on three or five nodes. The cluster fills new nodes, empties leaving nodes and \
            rebuilds the replicas of dead nodes automatically. See docs/operations/placement.md.
            """,
        subcommands: [
            PlacementStatus.self, PlacementPlanCommand.self, PlacementPause.self, PlacementResume.self,
            PlacementOn.self, PlacementDivide.self,
        ],
        defaultSubcommand: PlacementStatus.self
    )
}

private struct PlacementStatus: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "status",
        abstract: "Show which nodes hold which groups, which steps are running, and why other steps wait.",
        discussion: """
            With --wait, the command first follows the progress until the cluster has no more steps to take. If a goal \
            is still blocked then, the command prints the reason and exits with 7.
            """
    )
    @OptionGroup var global: GlobalOptions
    @OptionGroup var waiting: WaitOptions

    func run() async throws {
        try await global.performOverHTTP { session in
            // The first request is not repeated, so that a wrong address or password is reported immediately.
            var placement = try await session.client.placement()
            if waiting.wait {
                (placement, _) = try await PlacementWatch.wait(
                    for: .rest,
                    "wait for rest",
                    session.client,
                    within: waiting.limit(global)
                )
            }
            let isCurrent = placement.driver != nil || !placement.isEnabled
            let outdated = CtlFailure.partial("no leader of group 0 answers, so this view may be outdated")
            try present(placement, failure: isCurrent ? nil : outdated, text: PlacementText.status(placement))
        }
    }
}

private struct PlacementPlanCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "plan",
        abstract: "List the steps that the cluster would take from now on, and the data on each node afterwards."
    )
    @OptionGroup var global: GlobalOptions

    func run() async throws {
        try await global.performOverHTTP { session in
            let before = try await session.client.placement()
            let plan = try await session.client.placementPlan()
            try present(plan, text: PlacementText.plan(plan, from: before))
        }
    }
}

private struct PlacementPause: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "pause",
        abstract: "Stop starting new moves, including repairs. Running moves finish."
    )
    @OptionGroup var order: OrderOptions

    func run() async throws {
        try await order.perform { session in
            try await order.give(.pause, session) { _ in "pause placement: done" }
        }
    }
}

private struct PlacementResume: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "resume",
        abstract: "Resume repairs and balancing after a pause."
    )
    @OptionGroup var order: OrderOptions
    @OptionGroup var waiting: WaitOptions

    func run() async throws {
        try await order.perform { try await order.give(.resume, $0, "resume placement", waiting, for: .rest) }
    }
}

private struct PlacementOn: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "on",
        abstract: "Turn placement on, or change the number of replicas. Placement cannot be turned off again.",
        discussion: """
            The cluster drops surplus replicas and sends no data, unless the number of replicas grows. Versions \
            without placement can no longer open the nodes' data. Run the command with --dry-run first, to see how \
            many lost nodes the cluster survives afterwards. On a terminal, the command asks for confirmation.
            """
    )
    @OptionGroup var order: OrderOptions
    @OptionGroup var waiting: WaitOptions
    @Option(help: ArgumentHelp("Keep this many replicas of each group. Default: as now, at most 5.", valueName: "3|5"))
    var replicas: Int?
    @Flag(name: .long, help: "Make the change without asking for confirmation.") var yes = false

    func validate() throws {
        if let replicas, replicas != 3, replicas != 5 {
            throw ValidationError("--replicas is \(replicas); expected 3 or 5")
        }
    }

    func run() async throws {
        try await order.perform { session in
            let change = PlacementChange.turnOn(replicas: replicas)
            let isOn = try await session.client.placement().isEnabled
            if !yes, !order.dryRun {
                let plan = try await session.client.changePlacement(change, isDryRun: true)
                let question = isOn ? "Change the number of replicas?" : "Turn placement on? This cannot be undone."
                if plan.isChanged {
                    try Confirmation.require(PlacementText.tolerance(plan) + PlacementText.remarks(plan) + question)
                }
            }
            let subject = if isOn, let replicas { "keep \(replicas) replicas" } else { "turn placement on" }
            try await order.give(change, session, subject, waiting, for: .rest)
        }
    }
}

private struct PlacementDivide: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "divide",
        abstract: "Allow the cluster to divide groups, although clients use transactions over several slots.",
        discussion: """
            More nodes can share the data only if there are several groups. \(DividingCosts.text)

            Dividing cannot be undone, and the agreement also covers all later dividing. Read \
            docs/operations/placement.md first. On a terminal, the command asks for confirmation.
            """
    )
    @OptionGroup var order: OrderOptions
    @OptionGroup var waiting: WaitOptions
    @Flag(name: .long, help: "Allow dividing without asking for confirmation.") var yes = false

    func run() async throws {
        try await order.perform { session in
            if !yes, !order.dryRun, Confirmation.isPossible {
                let notes = try await session.client.changePlacement(.agreeToDivide, isDryRun: true).notes
                try Confirmation.require((notes + ["Allow dividing? It cannot be undone."]).joined(separator: "\n"))
            }
            try await order.give(.agreeToDivide, session, "allow dividing", waiting, for: .divided)
        }
    }
}
