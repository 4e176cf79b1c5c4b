import ArgumentParser
import FoundationEssentials
import Glibc
import SystemPackage

/// Turns one data directory into a new cluster after a majority is permanently lost (docs/operations/emergency.md).
struct RecoverCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "recover",
        abstract: "Rebuild a cluster from one stopped node after a majority is permanently lost.",
        discussion: """
            If the surviving nodes can run, use 'kvctl cluster recover' instead, which does all steps on all nodes.

            First run this command without --accept-data-loss on every surviving host. It shows what the data \
            directory holds and changes nothing. Choose the node with the highest term; on a tie, choose the highest \
            last log index.

            With --accept-data-loss, the node becomes the only member of a new cluster. Acknowledged writes that are \
            missing from its log are lost. Unacknowledged writes in its log take effect. A transaction across groups \
            may remain in part. Make a new backup afterwards, because the new cluster's log cannot be added to older \
            backups.

            If the node holds only some of the groups, it recovers only group 0 and prints a ticket. Pass that ticket \
            to --follow on every other surviving host. If group 0 still has a leader, use 'kvctl group recover' instead.

            The node must be stopped. This command runs 'kvnode --recover' with the node's configuration.
            """
    )

    @Option(name: .long, help: "Read the node's configuration from this file.") var config: String
    @Option(name: .long, help: "Use this data directory instead of node.data_dir.") var dataDir: String?
    @Flag(name: .long, help: "Make the node the only member of a new cluster. Writes that it lacks are lost.")
    var acceptDataLoss = false
    @Option(
        help: ArgumentHelp("Move the node and its data to a cluster that another node recovered.", valueName: "ticket")
    )
    var follow: String?
    @Option(
        name: .long,
        help: ArgumentHelp("Override a setting, as 'kvnode --set' does.", valueName: "path=value")
    )
    var set: [String] = []
    @Option(name: .long, help: "Run this kvnode program. Default: the one next to kvctl.") var kvnode: String?

    func run() throws {
        let program = kvnode ?? Self.beside
        var words =
            [program, "--config", config, "--recover"] + (dataDir.map { ["--data-dir", $0] } ?? [])
            + set.flatMap { ["--set", $0] } + (acceptDataLoss ? ["--accept-data-loss"] : [])
        if let follow { words += ["--follow", follow] }
        // kvnode replaces this process, so its output and exit code become the command's.
        var arguments = words.map { strdup($0) } + [nil]
        execv(program, &arguments)
        write(
            "kvctl: cannot start \(program) (\(String(cString: strerror(errno)))); give its path with --kvnode\n",
            to: .standardError
        )
        throw ExitCode(CtlExit.error.rawValue)
    }

    /// The path of kvnode next to this executable.
    private static var beside: String {
        URL(filePath: "/proc/self/exe").resolvingSymlinksInPath().deletingLastPathComponent()
            .appending(path: "kvnode").path
    }
}
