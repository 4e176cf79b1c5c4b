import ArgumentParser
import KVBackup
import KVClient

struct GroupRecoverCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "recover",
        abstract: "Continue a group that permanently lost its majority from its best surviving replica.",
        discussion: """
            Without --accept-data-loss, the command only shows what may be lost. Acknowledged writes that are missing \
            from the survivor's log are lost, and unacknowledged writes in its log take effect. A transaction across \
            groups may remain in part.

            The group serves again after about 16 seconds, and then gets new replicas. If a lost node returns, it \
            deletes its replica of the group. Group 0 must have a leader; otherwise run 'kvctl cluster recover'.
            """
    )

    @OptionGroup var global: GlobalOptions
    @OptionGroup var waiting: WaitOptions
    @Argument(help: "Recover the group with this number.") var group: UInt32
    @Flag(help: "Give up the other replicas, and the writes that only they have.") var acceptDataLoss = false
    @Flag(help: "Show what may be lost, without changing anything.") var dryRun = false

    func run() async throws {
        let isOrder = acceptDataLoss && !dryRun
        try await global.performOverHTTP(changing: isOrder ? .administration : nil) { session in
            let recovery = try await session.client.recoverGroup("\(group)", acceptsDataLoss: isOrder)
            if printsTable { show(recovery) }
            if isOrder, waiting.wait { try await waitForLeader(recovery, session.client) }
            guard isOrder || dryRun else {
                throw CtlFailure.badRequest("nothing was changed; to recover group \(group), add --accept-data-loss")
            }
            try present(recovery) {
                guard !dryRun else { return write("dry run: nothing was changed\n") }
                write(waiting.wait ? "group \(group) serves again" : "accepted")
                write("; 'kvctl placement status' shows the repair. Make a new backup afterwards\n")
            }
        }
    }

    private func show(_ recovery: GroupRecovery) {
        let time = recovery.lastTimeMs > 0 ? ", \(backupTimeText(recovery.lastTimeMs))" : ""
        write("survivor: node \(recovery.survivor), whose log ends at index \(recovery.lastIndex)\(time)\n")
        if !recovery.shards.isEmpty {
            write("may be lost: later writes to shards \(recovery.shards.joined(separator: ", "))\n")
            write("may remain in part: transactions across groups, also on the keys of healthy groups\n")
        }
        if !recovery.discarded.isEmpty {
            write("to be deleted: the replicas on nodes \(recovery.discarded.joined(separator: ", "))\n")
        }
    }

    private func waitForLeader(_ recovery: GroupRecovery, _ client: KVClient) async throws {
        let deadline = ContinuousClock.now + waiting.limit(global)
        write("waiting about 16 seconds, until the lost replicas can no longer be serving\n", to: .standardError)
        try await awaitChange(every: .milliseconds(250), until: deadline) {
            let nodes = await client.status(within: .seconds(1)).compactMap(\.value)
            let replica = nodes.first { $0.node == recovery.survivor }?.groups.first { $0.id == "\(group)" }
            return replica.map { $0.leader != nil && $0.appliedIndex > recovery.lastIndex } == true
        } otherwise: {
            "group \(group) has no leader yet, and the recovery continues; check node \(recovery.survivor) with 'kvctl status'"
        }
    }
}
