import ArgumentParser
import KVBase
import KVInspection
import KVOfflineTool
import KVPosix

/// `walreplay` inspects, verifies and replays logs offline.
@main
struct WALReplayTool: OfflineTool {
    static let configuration = CommandConfiguration(
        commandName: "walreplay",
        abstract: "Inspect, verify and replay logs and data directories offline.",
        discussion: """
            A path is a log directory, a log file (a segment or a MANIFEST), or a node's data directory. The salvage \
            and replay commands write only to a new directory. Only truncate --write changes existing files, and it \
            keeps a backup.

            The first line of output is the verdict. Exit codes: 0 intact, 1 a file could not be read, 2 usage \
            error, 9 damage found. A torn tail, which is an incomplete write after the last known sync, is reported \
            but does not count as damage.
            """,
        version: ProductVersion.text,
        subcommands: [
            Summary.self, Records.self, Verify.self, State.self, Truncate.self, Salvage.self, Export.self, Replay.self,
        ],
        defaultSubcommand: Summary.self
    )

    static let commands = WALReplay.commands

    static func main() { parseAndRun() }
}

struct CommonOptions: ParsableArguments {
    @OptionGroup var options: OutputOptions

    func run(as format: Output.Format? = nil, _ body: (WALReplay) throws(ToolFailure) -> ToolExit) throws {
        let output = options.makeOutput(as: format)
        try WALReplayTool.run(output) { () throws(ToolFailure) in try body(WALReplay(PosixFileSystem(), output)) }
    }
}
