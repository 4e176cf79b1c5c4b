import ArgumentParser

struct SnapshotDrillCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "drill",
        abstract: "Restore a backup into a local cluster, start it, and show what it holds.",
        discussion: """
            The nodes listen on free loopback ports, and run until Ctrl-C. The backups are only read. If the restore \
            is interrupted, run the same command again to resume it. A new drill replaces the one in its folder.

            If the backup has users, logins are required, and the drill adds the administrator 'drill'.
            """
    )

    @OptionGroup var local: OutputOptions
    @Argument(help: "Restore the scheduled backups at this destination, or the backup in this directory.")
    var backup: String
    @Flag(help: "Treat the directory as a repository, and use the backup that was saved last.") var latest = false
    @Option(
        help: ArgumentHelp("Restore this time, such as 2026-03-01T12:00:00Z. Default: the latest.", valueName: "time")
    )
    var until: String?
    @Option(help: ArgumentHelp("Keep the cluster in this folder.", valueName: "directory")) var dir = "kv-drill"
    @Option(help: ArgumentHelp("Start this many nodes.", valueName: "count")) var nodes = 1
    @Flag(help: "Leave out the users, so that anyone on this host can connect.") var withoutUsers = false
    @Flag(help: "Count the keys, stop the nodes, and delete the folder.") var check = false
    @Option(help: ArgumentHelp("Run this program. Default: the one next to kvctl, or on the PATH.", valueName: "file"))
    var kvnode: String?
    @Option(help: ArgumentHelp("Give the nodes this setting. May be repeated.", valueName: "path=value"))
    var set: [String] = []
    @OptionGroup(title: "Scheduled backups") var scheduled: DestinationOptions

    func validate() throws {
        guard (1...9).contains(nodes) else { throw ValidationError("--nodes must be between 1 and 9") }
        _ = try until.map(RestoreRun.end(parsing:))
    }

    func run() async throws {
        let end = try until.map(RestoreRun.end(parsing:))
        let archive = try ScheduledSource(backup, scheduled)
        try await local.performAsync {
            let program = try NodeProcess.program(given: kvnode)
            let restore = DrillRestore(
                path: WorkFolder.resolved(dir),
                nodeCount: nodes,
                end: end,
                keepsUsers: !withoutUsers
            )
            let restored =
                if let archive { try await restore.run(from: archive) } else {
                    try restore.run(fromBackup: backup, isRepository: latest)
                }
            defer { restored.folder.unlock() }
            try await serve(restored, program)
            if check {
                try restored.folder.clear()
                try restored.folder.removeIfEmpty()
            } else if printsTable {
                write("the nodes have stopped; the restored data is still in \(restored.folder.path)\n")
            }
        }
    }

    private func serve(_ restored: DrillRestore.Outcome, _ program: String) async throws {
        let signals = StopSignals()
        let (settings, check) = (set, check)
        let isSignalled: @Sendable () async -> Bool = { signals.count > 0 }
        try await signals.run(cancellingIf: isSignalled) {
            let cluster = try DrillCluster(restored)
            var failure: (any Error)?
            do {
                try await cluster.start(program, settings: settings)
                let report = DrillReport(
                    restored,
                    cluster,
                    keyspaces: try await cluster.keyspaces(),
                    etcd: try await cluster.etcdKeyspaces(),
                    keepsRunning: !check
                )
                try report.show()
                while !check {
                    try await Task.sleep(for: .milliseconds(200))
                    try cluster.checkIsRunning()
                }
            } catch {
                failure = error
            }
            await cluster.stop()
            if let failure, !Task.isCancelled { throw failure }
        }
        if check, signals.count > 0 {
            throw CtlFailure(.error, "interrupted", "the drill was interrupted; run it again")
        }
    }
}
