import ArgumentParser
import KVBase
import KVInspection
import KVOfflineTool
import KVPosix

/// `sstdump` inspects, verifies and salvages tables offline.
@main
struct SSTDumpTool: OfflineTool {
    static let configuration = CommandConfiguration(
        commandName: "sstdump",
        abstract: "Read tables and tablets offline: what is in them, and whether it is what was written.",
        discussion: """
            A path is a table file, a tablet's directory, or a directory above tablets (a node's data directory). Nothing but salvage \
            writes, and that only into a new directory. The first line is the verdict, and the exit code agrees: 0 whole, 1 a file \
            could not be read, 2 usage, 9 damage.
            """,
        version: ProductVersion.text,
        subcommands: [
            Summary.self, Properties.self, Blocks.self, Entries.self, Export.self, Verify.self, Get.self, Find.self,
            Manifest.self, Stats.self, Salvage.self,
        ],
        defaultSubcommand: Summary.self
    )

    static let commands = SSTDump.commands

    static func main() { parseAndRun() }
}

/// The options that the subcommands share.
struct CommonOptions: ParsableArguments {
    @OptionGroup var options: OutputOptions

    @Flag(help: "Keys as they are stored, for tablets that stand outside a node.")
    var rawKeys = false

    func run(_ body: (SSTDump) throws(ToolFailure) -> ToolExit) throws {
        let output = options.makeOutput(showsRawKeys: rawKeys)
        try SSTDumpTool.run(output) { () throws(ToolFailure) in try body(SSTDump(PosixFileSystem(), output)) }
    }
}
