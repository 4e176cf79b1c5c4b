import ArgumentParser
import Glibc
import KVBase
import KVConfiguration
import KVEnvironment
import KVPosix
import KVSetup

struct HostInstallCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "install",
        abstract: "Install a host's folder on this machine, and enable and start the node.",
        discussion: """
            Run this as root, after installing the package or the tarball. The files go to /etc/kv, and the data to \
            /var/lib/kv. A further node on the same machine uses /etc/kv-ID and /var/lib/kv-ID. If the machine already \
            has this node, only the certificates are replaced, and the node loads them without a restart.

            To bring a host back after a recovery, run 'kvctl host reset', and install its folder with --set-data-aside.
            """
    )

    @OptionGroup var local: OutputOptions
    @Argument(help: "Install this copy of the host's folder.", completion: .directory) var folder: String
    @Flag(help: "Install the files, but do not enable or start the node.") var noStart = false
    @Flag(help: "Also replace the configuration of the installed node. It applies at the next restart.")
    var replaceConfig = false
    @Flag(help: "Replace all files even if they belong to another node or another CA, and restart the node.")
    var force = false
    @Flag(help: "Stop a superseded or removed node, move its data into a subfolder, and let the node join again.")
    var setDataAside = false
    @Option(
        help: ArgumentHelp("Install into the system image at this path, and start nothing.", valueName: "folder"),
        completion: .directory
    ) var root: String?

    private struct Result: Encodable {
        let node: String
        let cluster: String
        let directory: String
        let isRenewal: Bool
        let certificateExpires: String
        let notes: [String]
    }

    func run() throws {
        try local.perform {
            let files = PosixFileSystem()
            let read = { (path: String) in files.exists(path) ? try files.readAll(path) : nil }
            guard root != nil || geteuid() == 0 else {
                throw SetupError("only root can install a node; run 'sudo kvctl host install \(shellWord(folder))'")
            }
            let installation = try Installation(folder: folder, now: secondsSince1970) { try read("\(folder)/\($0)") }
            let (prefix, paths, node) = (root.map(absolutePath) ?? "", installation.paths, installation.node)
            let existing = Installation.Existing(
                configuration: try read(prefix + paths.file(SetupFormat.configuration)),
                authorities: try read(prefix + paths.file(SetupFormat.authorities)),
                hasData: files.exists(prefix + paths.data + "/node.yaml")
            )
            let change = try installation.change(from: existing, replacesConfiguration: replaceConfig, isForced: force)
            var contents = change.names.map { (name: $0, bytes: installation.contents(of: $0) ?? []) }
            let old = try installation.oldData(existing, root: prefix, files)
            if setDataAside {
                contents.removeAll { $0.name == SetupFormat.configuration }
                contents.append((SetupFormat.configuration, try installation.joiningConfiguration(existing, change)))
                if !force { try old?.requireRetired() }
            }
            let target = try NodeFiles(root: prefix, paths)
            try target.prepare()
            var notes = try configurationNotes(installation, change, existing, target)
            // The configuration comes first. Without cluster.join, an emptied founder would form a new cluster.
            try target.install(contents)
            let service = NodeService(paths, data: node.node.dataDirectory, account: target.account)
            if setDataAside, let old {
                if root == nil { try service.stop() }
                let folders = try old.setAside().joined(separator: " and ")
                notes.append("moved the old data to \(folders); delete it when you no longer need its writes")
            } else if old?.isRetired == true {
                notes.append("the node cannot serve, because it was superseded or removed; see --set-data-aside")
            }
            let restarts = !change.isRenewal || setDataAside
            notes.append(noStart || root != nil ? "the node was not started" : try service.start(again: restarts))
            if absolutePath(folder) != prefix + paths.files {
                notes.append("delete \(folder), because it contains the node's key")
            }
            let result = Result(
                node: "\(node.node.id)",
                cluster: node.cluster.name,
                directory: prefix + paths.files,
                isRenewal: change.isRenewal,
                certificateExpires: certificateTimeText(installation.certificate.ends),
                notes: notes
            )
            try present(result) {
                write(
                    "installed \(!restarts ? "the certificates of " : "")node \(result.node) of '\(result.cluster)'"
                        + " (\(node.peer.advertised.host)) in \(result.directory), valid until"
                        + " \(result.certificateExpires.prefix(10))\n" + notes.map { $0 + "\n" }.joined()
                )
            }
        }
    }

    /// Keeps a copy of a configuration that is about to be replaced, and says what happens to it.
    private func configurationNotes(
        _ installation: Installation,
        _ change: Installation.Change,
        _ existing: Installation.Existing,
        _ target: NodeFiles
    ) throws -> [String] {
        let name = SetupFormat.configuration
        guard let old = existing.configuration, old != installation.contents(of: name) else { return [] }
        let path = installation.paths.file(name)
        guard change.names.contains(name) else {
            if setDataAside { return ["kept \(path), and set its cluster.join"] }
            return ["kept \(path), which differs from the folder's; --replace-config replaces it"]
        }
        try target.install([(name + ".old", old)])
        return [
            "the previous configuration is in \(path).old"
                + (change.isRenewal && !setDataAside ? "; restart the node to use the new one" : "")
        ]
    }
}
