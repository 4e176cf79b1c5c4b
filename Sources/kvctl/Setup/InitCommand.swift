import ArgumentParser
import KVPosix
import KVSetup

struct InitCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "init",
        abstract: "Write the files for a new secured cluster, and a context for it.",
        discussion: """
            Each host gets a folder with its configuration, certificate and key, for 'kvctl host install'. All \
            listeners use TLS and require a login. The command contacts no host, and overwrites nothing.

            \(hostSyntax)

            Example: kvctl init --name production --zones a,b,c kv1.example.net kv2.example.net kv3.example.net
            """
    )

    @OptionGroup var options: SetupOptions
    @Argument(help: ArgumentHelp("Run a node on each of these hosts.", valueName: "host")) var hosts: [String]
    @Option(help: "Give the cluster this name.") var name = "kv"
    @Option(help: ArgumentHelp("Give these zones in turn to the hosts that have none.", valueName: "zone,…"))
    var zones: String?
    @Option(
        help: ArgumentHelp(
            "Add this name or address, such as a load balancer's, to every certificate. May be repeated.",
            valueName: "name"
        )
    ) var alias: [String] = []
    @Option(help: "Make the nodes' certificates valid for this many days.") var days = ClusterPlan.daysDefault
    @Option(help: ArgumentHelp("Add a setting to every configuration. May be repeated.", valueName: "path=value"))
    var set: [String] = []
    @Option(help: ArgumentHelp("Give the new context this name. Default: the cluster's name.", valueName: "name"))
    var context: String?
    @Flag(help: "Serve etcd's API too, on port 2379 by default.") var etcd = false
    @Flag(
        inversion: .prefixedNo,
        help: "Run the nodes from their folders, without installing them. Default: on for loopback addresses."
    ) var inPlace: Bool?

    func run() throws {
        try options.local.perform {
            let plan = try checkingArguments(plan)
            let contextName = context ?? name
            try Contexts.check(name: contextName)
            var contexts = try Contexts.read()
            let files = PosixFileSystem()
            // If the set-up folder exists too, the command was repeated. Skip this error, because the one about the
            // folder explains that better.
            guard contexts.contexts[contextName] == nil || files.exists("\(options.path)/\(SetupFormat.plan)") else {
                throw SetupError(
                    "the context '\(contextName)' exists; choose another name with --name or --context, or run"
                        + " 'kvctl context remove \(shellWord(contextName))'"
                )
            }
            let setup = try SetupFolder(creating: options.path, plan, files, now: secondsSince1970)
            let current = contexts.current ?? contextName
            (contexts.contexts[contextName], contexts.current) = (Contexts.Context(setup), current)
            do {
                try contexts.write()
            } catch {
                try setup.discard()
                throw SetupError("cannot save the context in \(Contexts.path): \(CtlFailure(error).message)")
            }
            try report(setup, context: contextName, current: current).show()
        }
    }

    private func plan() throws -> ClusterPlan {
        var hosts = try hosts.map { try Host($0, servesEtcd: etcd) }
        if let zones { try hosts.deal(zones: zones) }
        var plan = try ClusterPlan(name: name, hosts: hosts, aliases: alias, settings: set, runsInPlace: inPlace)
        plan.days = days
        try plan.check(in: options.path)
        return plan
    }

    private func report(_ setup: SetupFolder, context: String, current: String) -> SetupReport {
        let choice = current == context ? ", which is now the current one" : "; the current one is still '\(current)'"
        let summary = """
            Wrote the cluster '\(name)' to \(options.dir). Keep that folder private, and back it up.
            It has the CA's key (\(SetupFormat.authorityKey)) and the password of the user \
            \(SetupFormat.administratorName) (\(SetupFormat.password)).
            Created the context '\(context)'\(choice).
            """
        var report = SetupReport(summary, setup.plan.nodes, in: setup, options)
        report.warnings = setup.plan.warnings
        report.deliver(setup.plan.nodes, areNew: true, of: setup.plan, options)
        report.steps.append(
            .init(
                text: "When all nodes run, check the cluster:",
                commands: ["kvctl status --context \(shellWord(context))"]
            )
        )
        return report
    }
}
