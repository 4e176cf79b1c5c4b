import ArgumentParser
import KVClient
import KVPlacement

/// The shared options and code of the commands that change placement.
struct OrderOptions: ParsableArguments {
    @OptionGroup var global: GlobalOptions
    @Flag(name: .long, help: "Show the consequences without changing anything.") var dryRun = false

    /// Runs a placement command, which is treated as changing the cluster unless `--dry-run` is set.
    func perform(_ body: (Session) async throws -> Void) async throws {
        try await global.performOverHTTP(changing: dryRun ? nil : .administration) { session in
            try await body(session)
        }
    }

    /// Submits a change that takes effect immediately, and prints `outcome`.
    func give(_ change: PlacementChange, _ session: Session, outcome: (PlacementPlan) -> String) async throws {
        if dryRun { return try await preview(change, session) }
        let plan = try await session.client.changePlacement(change)
        try report(plan, outcome(plan) + (plan.isChanged ? "" : " (nothing was changed)"))
    }

    /// Submits a long-running change.
    ///
    /// If `--wait` was given, this also waits until `target` is reached.
    func give(
        _ change: PlacementChange,
        _ session: Session,
        _ subject: String,
        _ waiting: WaitOptions,
        for target: PlacementTarget
    ) async throws {
        if dryRun { return try await preview(change, session) }
        var plan = try await session.client.changePlacement(change)
        if printsTable, change == .resume || change == .agreeToDivide {
            // These orders complete a growth, whose costs `member add` and the prompt have already shown.
            plan.notes.removeAll { $0 == DividingCosts.text }
        }
        let unchanged = "\(subject): already done, nothing was changed"
        guard waiting.wait else {
            let work = plan.steps.isEmpty ? "" : " (\(PlacementText.work(plan)))"
            let accepted = "\(subject): accepted\(work); 'kvctl placement status' shows the progress"
            switch try? await target.verdict(session.client.placement()) {
            case .reached: return try report(plan, plan.isChanged ? "\(subject): done" : unchanged)
            case .blocked(let reason) where target == .divided && plan.steps.isEmpty && plan.result.waiting.isEmpty:
                return try report(plan, "\(subject): \(reason)")
            default: return try report(plan, accepted)
            }
        }
        let (placement, hasWaited) = try await PlacementWatch.wait(
            for: target,
            subject,
            session.client,
            within: waiting.limit(global)
        )
        if case .emptied(let node) = target, placement.nodes.contains(where: { $0.id == node && $0.isStandby }) {
            try await StandbyWatch(client: session.client).settle()
        }
        plan.result = placement
        try report(plan, plan.isChanged || hasWaited ? "\(subject): done" : unchanged)
    }

    private func preview(_ change: PlacementChange, _ session: Session) async throws {
        try await preview(session.client.changePlacement(change, isDryRun: true), session)
    }

    /// Prints the result of a dry run.
    func preview(_ plan: PlacementPlan, _ session: Session) async throws {
        guard printsTable else { return try writeJSON(plan) }
        write(PlacementText.plan(plan, from: try? await session.client.placement()))
        write("dry run: \(plan.isChanged ? "the change is possible" : "already done"), nothing was changed\n")
    }

    /// Prints the outcome of a change, with the notes and the blocked goals of its plan.
    func report(_ plan: PlacementPlan, _ outcome: String) throws {
        guard printsTable else { return try writeJSON(plan) }
        var plan = plan
        plan.result.waiting.removeAll { !$0.isBlocked }
        write(outcome + "\n" + PlacementText.remarks(plan))
    }
}
