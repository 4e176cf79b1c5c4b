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
        abstract: "Read logs and whole nodes offline, check them, and replay them.",
        discussion: """
            A path is a log's directory, one of its files (a segment, a MANIFEST), or a node's data directory. Nothing but salvage, \
            replay and truncate --write writes; the first two only into a new directory, the last with a backup. The first line is \
            the verdict, and the exit code agrees: 0 whole (a torn tail past the last position that is proven durable is said and is no \
            damage), 1 a file could not be read, 2 usage, 9 damage.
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

/// The options that the subcommands share.
struct CommonOptions: ParsableArguments {
    @OptionGroup var options: OutputOptions

    func run(as format: Output.Format? = nil, _ body: (WALReplay) throws(ToolFailure) -> ToolExit) throws {
        let output = options.makeOutput(as: format)
        try WALReplayTool.run(output) { () throws(ToolFailure) in try body(WALReplay(PosixFileSystem(), output)) }
    }
}
