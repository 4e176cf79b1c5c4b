import ArgumentParser
import KVConfiguration
import KVSetup

struct HostCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "host",
        abstract: "Install, add, join, reset or remove the hosts of a cluster from 'kvctl init'.",
        subcommands: [
            HostInstallCommand.self, HostAddCommand.self, HostJoinCommand.self, HostResetCommand.self,
            HostRemoveCommand.self,
        ]
    )
}

private struct HostAddCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "add",
        abstract: "Write the folders for more hosts, and print the steps that make them members.",
        discussion: "The other hosts need no change and no restart.\n\n\(hostSyntax)"
    )

    @OptionGroup var options: SetupOptions
    @Argument(help: ArgumentHelp("Run a new node on each of these hosts.", valueName: "host")) var hosts: [String]
    @Option(help: "Give the first new node this id. Default: one more than the highest id in the folder.") var id: Int?

    func run() throws {
        try options.perform { setup in
            let hosts = try checkingArguments { try self.hosts.map { try Host($0, servesEtcd: setup.plan.servesEtcd) } }
            var contexts = try Contexts.read()
            let nodes = try setup.add(hosts, firstID: id, now: secondsSince1970)
            let note = try contexts.list(hosts, areMembers: true, of: setup)
            let subject = "folder\(nodes.count == 1 ? "" : "s") of \(nodesText(nodes.map { "\($0.id)" }))"
            var report = SetupReport("Wrote the \(subject). \(note)", nodes, in: setup, options)
            report.warnings = setup.plan.warnings
            report.deliver(nodes, areNew: true, of: setup.plan, options)
            if nodes.count == 1 {
                let peer = shellWord(hosts[0].endpoint(.peer).description)
                report.steps.append(
                    .init(
                        text: "Make the node a member. To replace a dead node, write 'replace OLD' instead of 'add':",
                        commands: ["kvctl member add \(nodes[0].id) \(peer) --wait\(contexts.flag(for: setup))"]
                    )
                )
            } else {
                report.join(nodes, options)
            }
            try report.show()
        }
    }
}

private struct HostResetCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "reset",
        abstract: "Prepare the folders of hosts that return without their data, after a recovery has given them up.",
        discussion: """
            The hosts keep their ids, and get new certificates. Their configurations then join the other hosts, so \
            name all lost hosts in one command. This changes neither the hosts nor the cluster.
            """
    )

    @OptionGroup var options: SetupOptions
    @Argument(help: ArgumentHelp("Select the hosts by their node ids or addresses.", valueName: "host"))
    var hosts: [String]

    func run() throws {
        try options.perform { setup in
            let nodes = try setup.plan.nodes(named: hosts)
            try setup.reset(nodes, now: secondsSince1970)
            let summary = "Prepared \(nodesText(nodes.map { "\($0.id)" })) to join the cluster again."
            var report = SetupReport(summary, nodes, in: setup, options)
            report.bringBack(nodes, of: setup.plan, options)
            report.join(nodes, options)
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
            let note = try contexts.list([node.host], areMembers: false, of: setup)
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
