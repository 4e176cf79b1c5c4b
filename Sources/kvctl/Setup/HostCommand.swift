import ArgumentParser
import KVConfiguration
import KVSetup

struct HostCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "host",
        abstract: "Install, add or remove the folder of a host from 'kvctl init'.",
        subcommands: [HostInstallCommand.self, HostAddCommand.self, HostRemoveCommand.self]
    )
}

private struct HostAddCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "add",
        abstract: "Write the folder for one more host, and print the steps that make it a member.",
        discussion: "The other hosts need no change and no restart.\n\n\(hostSyntax)"
    )

    @OptionGroup var options: SetupOptions
    @Argument(help: "Run the new node on this host.") var host: String
    @Option(help: "Use this node id. Default: one more than the highest id in the folder.") var id: Int?

    func run() throws {
        try options.perform { setup in
            let host = try checkingArguments { try Host(self.host, servesEtcd: setup.plan.servesEtcd) }
            var contexts = try Contexts.read()
            let node = try setup.add(host, id: id, now: secondsSince1970)
            let note = try contexts.list(host, isMember: true, of: setup)
            var report = SetupReport("Wrote the folder of node \(node.id). \(note)", [node], in: setup, options)
            report.warnings = setup.plan.warnings
            report.deliver([node], areNew: true, of: setup.plan, options)
            let peer = shellWord(host.endpoint(.peer).description)
            report.steps.append(
                .init(
                    text: "Make the node a member. To replace a dead node, write 'replace OLD' instead of 'add':",
                    commands: ["kvctl member add \(node.id) \(peer) --wait\(contexts.flag(for: setup))"]
                )
            )
            try report.show()
        }
    }
}

private struct HostRemoveCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "remove",
        abstract: "Delete a host's folder, and remove its addresses from the context.",
        discussion: "This does not change the cluster, so run 'kvctl member remove' first. The id is never used again."
    )

    @OptionGroup var options: SetupOptions
    @Argument(help: "Select the host by its node id or its address.") var host: String

    func run() throws {
        try options.perform { setup in
            let node = try setup.plan.node(host)
            var contexts = try Contexts.read()
            var rest = setup.plan
            try rest.remove(node)
            // Update the contexts first. After a failure, the command can be repeated only while the plan has the node.
            let note = try contexts.list(node.host, isMember: false, of: setup)
            try setup.remove(node)
            var report = SetupReport("Removed the files of node \(node.id). \(note)", [], in: setup, options)
            report.warnings = setup.plan.warnings
            report.steps = [
                .init(
                    text: "If the node is still a member, remove it:",
                    commands: ["kvctl member remove \(node.id) --wait\(contexts.flag(for: setup))"]
                ),
                .init(
                    text: "Stop the node, and delete its key on the host. Its certificate is valid until it expires."
                ),
            ]
            try report.show()
        }
    }
}
