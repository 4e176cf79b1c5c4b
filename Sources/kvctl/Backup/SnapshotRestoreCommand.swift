import ArgumentParser
import KVBackup
import KVBase
import KVRestore

struct SnapshotRestoreCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "restore",
        abstract: "Create the data directories of a new cluster from a backup.",
        discussion: """
            By default, the directories of all members are created on this host. To restore onto several hosts, run \
            the command on each with --member and the same plan and backup. If a restore is interrupted, run the same \
            command again to resume it. Start all nodes after the directories are restored.

            If the backup's cluster had placement on, each member gets only its share of the shards.

            Scheduled backups are restored to their latest time by default. With --member, give every host the same \
            time with --until.
            """
    )

    @OptionGroup var local: OutputOptions
    @Argument(help: "Restore the backup in this directory, or the scheduled backups at this destination.") var backup:
        String
    @Option(help: "Read the plan from this file; 'kvctl snapshot plan' prints one.") var plan: String
    @Option(help: "Restore only the member with this id.") var member: UInt64?
    @Option(help: "Replay the saved log up to this point: an index, time:MILLISECONDS, 2026-03-01T12:00:00Z, or end.")
    var until: String?
    @Flag(help: "Check the plan and --until, and list the folders that each member needs, without restoring.")
    var dryRun = false
    @Option(
        help: ArgumentHelp(
            "Download scheduled backups into this folder, and delete it afterwards.",
            valueName: "directory"
        )
    )
    var workDir = "kv-restore"
    @OptionGroup(title: "Scheduled backups") var scheduled: DestinationOptions

    func validate() throws { _ = try until.map(RestoreRun.end(parsing:)) }

    func run() async throws {
        let end = try until.map(RestoreRun.end(parsing:))
        let archive = try ScheduledSource(backup, scheduled)
        try await local.performAsync {
            let plan = try RestorePlan(parsing: readText(plan))
            let members = member.map { [NodeID($0)] } ?? plan.members.keys.ordered()
            if let archive {
                let restore = ScheduledRestore(source: archive, plan: plan, members: members, end: end)
                return try await dryRun ? restore.rehearse() : restore.run(in: workDir)
            }
            let run = RestoreRun(backup: backup, plan: plan, members: members, end: end)
            if dryRun { try run.rehearse() } else { try run.show(run.run()) }
        }
    }
}
