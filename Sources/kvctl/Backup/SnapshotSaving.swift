import ArgumentParser
import KVBackup

struct SnapshotSaveCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "save",
        abstract: "Save a backup of all shards into a repository.",
        discussion: """
            Each group is read from a follower if one is available. If no node has all groups, several nodes are read \
            in parallel. Tables that are already in the newest backup from the same node are hard-linked instead of \
            downloaded. Each backup is still complete on its own.
            """
    )

    @OptionGroup var global: GlobalOptions
    @Argument(help: "Save the backup in this repository directory.") var repository: String
    @Option(help: "Name the backup. Default: the current time in UTC.") var name: String?
    @Option(help: "Read every group that this node has from this node.") var from: String?
    @Flag(help: "Save all groups at the same moment, reading from the leader.") var fence = false
    @Flag(help: "Save a node's data even if it may be out of date. Use this if the cluster has no majority.")
    var stale = false
    @Flag(help: "Download every table, even if an earlier backup has it.") var full = false
    @Option(help: ArgumentHelp("Limit the download to this many MiB per second.", valueName: "MiB")) var rate: Double?

    func validate() throws {
        guard (rate ?? 1) > 0 else { throw ValidationError("--rate must be positive") }
        guard !fence || !stale else { throw ValidationError("--fence and --stale cannot be used together") }
    }

    func run() async throws {
        try await global.performOverHTTP { session in
            let saver = SnapshotSaver(
                repository: repository,
                timeout: global.timeout.duration,
                name: name,
                isStale: stale,
                isFenced: fence,
                isFull: full,
                node: from,
                bytesPerSecond: rate.map { $0 * 1_048_576 }
            )
            let saved = try await saver.save(from: session.client)
            if let warning = saved.manifest.warning { write("warning: \(warning)\n", to: .standardError) }
            try present(saved) {
                let manifest = saved.manifest
                let reused = manifest.files.count(where: \.file.reused)
                let index = manifest.groups.map { "\($0.index)" }.joined(separator: ",")
                write(
                    "\(saved.path): index \(index) from \(manifest.sourceText), \(manifest.totalBytes) bytes, "
                        + "\(reused) of \(manifest.files.count) files shared with an earlier backup\n"
                )
            }
        }
    }
}
