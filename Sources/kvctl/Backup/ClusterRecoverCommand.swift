import ArgumentParser
import KVClient

struct ClusterCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "cluster",
        abstract: "Finish an upgrade, or recover the cluster after the loss of a majority.",
        subcommands: [FinishUpgradeCommand.self, ClusterRecoverCommand.self, ClusterResumeCommand.self]
    )
}

struct ClusterRecoverCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "recover",
        abstract: "Continue with the running nodes after a majority is permanently lost.",
        discussion: """
            Without --accept-data-loss, the command only shows what would be lost. With it, the command gives up all \
            members that are not running, and waits until every group accepts writes. Each group that has lost its \
            majority continues from its newest surviving replica. Acknowledged writes that this replica lacks are lost. \
            If only the standby survives, it becomes the main site.

            If group 0 has lost its majority, the survivors restart by themselves, under a new cluster id. If the \
            command is interrupted, run it again.
            """
    )

    @OptionGroup var global: GlobalOptions
    @Flag(help: "Give up the lost nodes, and the writes that only they have.") var acceptDataLoss = false
    @Flag(help: "Recover from a standby even if it may hold half of a transaction.") var acceptInconsistent = false
    @Flag(help: "Recover even if no running node has some slots, which then start empty.") var acceptLostSlots = false
    @Flag(help: "Keep each group's writes after the standby's common cut, even if earlier writes are missing.")
    var keepLaterWrites = false
    @Option(help: ArgumentHelp("Refuse unless the preview is still the one with this id.", valueName: "id"))
    var plan: String?
    @Flag(help: "Show what would be lost, without changing anything.") var dryRun = false
    @Flag(help: "Let the survivors of an interrupted recovery take part in the old cluster again.") var cancel = false
    @Option(help: ArgumentHelp("Stop waiting after this time and exit with 7. Default: 120s.", valueName: "duration"))
    var waitTimeout: TimeSpan?

    func validate() throws {
        guard !cancel || !(acceptDataLoss || dryRun || plan != nil) else {
            throw ValidationError("--cancel cannot be combined with --accept-data-loss, --plan or --dry-run")
        }
    }

    func run() async throws {
        let isOrder = acceptDataLoss && !dryRun
        try await global.performOverHTTP(changing: isOrder || cancel ? .administration : nil) { session in
            var run = try await RecoveryRun(session.client, limit: waitTimeout?.duration ?? .seconds(120))
            if cancel {
                let report = try await run.ask(AdminRequest(\.recovery.cancel))
                return try present(report, text: report.detail + "\n")
            }
            let first = try await run.firstReport()
            switch first.stage {
            case .preview: try check(first, isOrder: isOrder, run)
            case .blocked where first.plan != nil:
                guard acceptLostSlots else {
                    if printsTable { write(first.previewText()) }
                    let flags =
                        "--accept-lost-slots" + (first.standbyInconsistency == nil ? "" : " --accept-inconsistent")
                    let remedy = "To continue without the keys of those shards, add \(flags)"
                    throw conflict("cannot recover the cluster: \(first.detail). \(remedy)")
                }
                try check(first, isOrder: isOrder, run)
            case .underWay: break
            case .serving, .electing: throw conflict("the cluster needs no recovery: \(first.detail)")
            case .blocked, .waiting, .cancelled: throw conflict("cannot recover the cluster: \(first.detail)")
            }
            guard !dryRun else {
                let state = first.plan != nil ? "dry run: nothing was changed" : "under way: \(first.detail)"
                return try present(first, text: state + "\n")
            }
            let last = try await run.finish(
                accepting: first.plan == nil ? nil : first,
                keepsLaterWrites: keepLaterWrites
            )
            var result = first.at(last.stage, last.detail)
            (result.cluster, result.withoutMajority, result.fenced) = (last.cluster, [], [])
            try present(result, text: result.successText)
        }
    }

    /// Shows a preview, and throws unless the operator has accepted it or only wants to see it.
    private func check(_ preview: ClusterRecovery, isOrder: Bool, _ run: RecoveryRun) throws {
        if printsTable { write(preview.previewText()) }
        if let reason = preview.refusal(ofLeavingOut: run.answeringNodes) { throw conflict(reason) }
        if let plan, plan != preview.plan {
            throw conflict("nothing was changed: the survivors have changed since plan \(plan); check the new preview")
        }
        let isInconsistent = preview.standbyInconsistency != nil
        guard (isOrder && (acceptInconsistent || !isInconsistent)) || dryRun else {
            let flags =
                "--accept-data-loss" + (isInconsistent ? " --accept-inconsistent" : "")
                + (preview.lostSlots.isEmpty ? "" : " --accept-lost-slots")
                + (keepLaterWrites ? " --keep-later-writes" : "")
            let next = "kvctl cluster recover \(flags) --plan \(preview.plan ?? "")"
            let risk = isInconsistent ? " although half of a transaction may remain" : ""
            let failure = CtlFailure.badRequest("nothing was changed; to recover\(risk), run '\(next)'")
            if printsTable { throw failure }
            return try present(preview, failure: failure, text: "")
        }
    }

    private func conflict(_ message: String) -> CtlFailure { CtlFailure(.notFound, "conflict", message) }
}
