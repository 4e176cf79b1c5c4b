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
        abstract: "Inspect, verify and salvage tables and tablets offline.",
        discussion: """
            A path is a table file, a tablet directory, or a directory that contains tablets, such as a node's data \
            directory. Only salvage writes, and only to a new directory.

            The first line of output is the verdict. Exit codes: 0 intact, 1 a file could not be read, 2 usage \
            error, 9 damage found.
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

struct CommonOptions: ParsableArguments {
    @OptionGroup var options: OutputOptions

    @Flag(help: "Use keys exactly as stored. Needed for tablets that do not belong to a node.")
    var rawKeys = false

    func run(_ body: (SSTDump) throws(ToolFailure) -> ToolExit) throws {
        let output = options.makeOutput(showsRawKeys: rawKeys)
        try SSTDumpTool.run(output) { () throws(ToolFailure) in try body(SSTDump(PosixFileSystem(), output)) }
    }
}
