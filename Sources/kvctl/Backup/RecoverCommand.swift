import ArgumentParser
import FoundationEssentials
import Glibc
import SystemPackage

/// `kvctl recover`: where a majority is lost for good, one data directory becomes a cluster of its own. docs/operations/members.md
struct RecoverCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "recover",
        abstract: "Offline: go on from one node's data where a majority of the cluster is lost for good.",
        discussion: """
            Without --accept-data-loss it shows what the directory holds and changes nothing: run it on every host that is left, and take \
            the one with the highest term, then the highest end of the log. With it the node becomes the only member of a new cluster. \
            What others confirmed beyond its log is lost; what stands in it unconfirmed becomes valid. Make a new backup afterwards: the log of the new \
            cluster cannot be added to older ones. The node must be stopped; this runs \
            'kvnode --recover' with its configuration.
            """
    )

    @Option(name: .long, help: "The configuration file of the node.") var config: String
    @Option(name: .long, help: "Its data, instead of node.data_dir.") var dataDir: String?
    @Flag(name: .long, help: "Make it a cluster of its own with what it holds.") var acceptDataLoss = false
    @Option(
        name: .long,
        help: ArgumentHelp("Sets any setting, as the node is started with it.", valueName: "path=value")
    )
    var set: [String] = []
    @Option(name: .long, help: "The program kvnode. Default: beside this one.") var kvnode: String?

    func run() throws {
        let program = kvnode ?? Self.beside
        let words =
            [program, "--config", config, "--recover"] + (dataDir.map { ["--data-dir", $0] } ?? [])
            + set.flatMap { ["--set", $0] } + (acceptDataLoss ? ["--accept-data-loss"] : [])
        // It takes this process's place: what it says and how it ends are the command's.
        var arguments = words.map { strdup($0) } + [nil]
        execv(program, &arguments)
        write(
            "kvctl: \(program) cannot be started (\(String(cString: strerror(errno)))); name it with --kvnode\n",
            to: .standardError
        )
        throw ExitCode(CtlExit.error.rawValue)
    }

    /// Where kvnode stands if both were installed or built together.
    private static var beside: String {
        URL(filePath: "/proc/self/exe").resolvingSymlinksInPath().deletingLastPathComponent()
            .appending(path: "kvnode").path
    }
}
