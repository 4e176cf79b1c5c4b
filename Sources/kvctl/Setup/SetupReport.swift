import KVBase
import KVConfiguration
import KVSetup

/// The files that a command wrote into the set-up folder, and the operator's next steps.
struct SetupReport: Encodable {
    struct Written: Encodable {
        let node: String
        let host: String
        let zone: String?
        let folder: String
        let certificateExpires: String?
    }

    struct Step: Encodable {
        let text: String
        var commands: [String] = []
    }

    let summary: String
    let hosts: [Written]
    var warnings: [String] = []
    var steps: [Step] = []

    init(_ summary: String, _ nodes: [ClusterPlan.Node], in setup: SetupFolder, _ options: SetupOptions) {
        self.summary = summary
        hosts = nodes.map { node in
            Written(
                node: "\(node.id)",
                host: node.host.endpoint(.resp).description,
                zone: node.host.zone,
                folder: Self.folder(of: node, options),
                certificateExpires: setup.certificate(of: node).map { certificateTimeText($0.ends) }
            )
        }
    }

    /// Adds the steps that bring the folders to the hosts, and start the nodes if they are new.
    mutating func deliver(_ nodes: [ClusterPlan.Node], areNew: Bool, of plan: ClusterPlan, _ options: SetupOptions) {
        guard !plan.runsInPlace else {
            let commands = nodes.map {
                "kvnode --config \(shellWord(Self.folder(of: $0, options) + "/" + SetupFormat.configuration)) &"
            }
            let reload = Step(text: "Wait 10 seconds, while the running nodes load the files.")
            return steps.append(areNew ? Step(text: "Start each node:", commands: commands) : reload)
        }
        copy(nodes, options)
        if areNew {
            let package = "sudo apt install ./kv_\(ProductVersion.text)*.deb"
            steps.append(Step(text: "On each host, install the package (or the tarball):", commands: [package]))
        }
        let effect = areNew ? "and start the node" : "which the node loads within 10 seconds"
        let commands = nodes.map { "sudo kvctl host install \($0.folder)    # on \($0.host.address)" }
        steps.append(Step(text: "On each host, install its folder\(areNew ? "" : ",") \(effect):", commands: commands))
    }

    /// Adds the steps that start nodes again without their old data.
    mutating func bringBack(_ nodes: [ClusterPlan.Node], of plan: ClusterPlan, _ options: SetupOptions) {
        guard !plan.runsInPlace else {
            steps.append(Step(text: "Stop each node, and move the folder 'data' out of its folder."))
            return deliver(nodes, areNew: true, of: plan, options)
        }
        copy(nodes, options)
        let commands = nodes.map { "sudo kvctl host install \($0.folder) --set-data-aside    # on \($0.host.address)" }
        steps.append(Step(text: "On each host, set the old data aside, and start the node:", commands: commands))
    }

    /// Adds the step that makes the nodes members.
    mutating func join(_ nodes: [ClusterPlan.Node], _ options: SetupOptions) {
        let command = "kvctl host join \(nodes.map { "\($0.id)" }.joined(separator: " ")) --wait\(options.flag)"
        steps.append(Step(text: "Make the nodes members. If they form a standby, add --standby:", commands: [command]))
    }

    private mutating func copy(_ nodes: [ClusterPlan.Node], _ options: SetupOptions) {
        let copies = nodes.map { node in
            let address = node.host.address
            let target = address.contains(":") ? "[\(address)]:" : "\(address):"
            // scp would take a relative path with a colon for a host.
            let folder = Self.folder(of: node, options)
            return "scp -rp \(shellWord(folder.contains(":") ? absolutePath(folder) : folder)) \(shellWord(target))"
        }
        steps.append(Step(text: "Copy each folder to its host:", commands: copies))
    }

    var text: String {
        let rows = hosts.map {
            [$0.node, $0.host, $0.zone ?? "-", String($0.certificateExpires?.prefix(10) ?? "-"), $0.folder]
        }
        var text = summary + "\n"
        if !rows.isEmpty {
            text += "\n" + tableText(["NODE", "HOST", "ZONE", "EXPIRES", "FOLDER"], rows, right: ["NODE"])
        }
        if !warnings.isEmpty { text += "\n" + warnings.map { "warning: \($0)\n" }.joined() }
        if !steps.isEmpty { text += "\nNext steps:\n" }
        for (index, step) in steps.enumerated() {
            text += "\(index + 1). \(step.text)\n" + step.commands.map { "     \($0)\n" }.joined()
        }
        return text
    }

    func show() throws { try present(self, text: text) }

    private static func folder(of node: ClusterPlan.Node, _ options: SetupOptions) -> String {
        options.dir + (options.dir.hasSuffix("/") ? "" : "/") + node.folder
    }
}
