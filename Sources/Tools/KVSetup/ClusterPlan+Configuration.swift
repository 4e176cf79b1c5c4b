import KVBase
import KVConfiguration

extension ClusterPlan {
    /// `directory` is the absolute path of the set-up folder.
    package func paths(of node: Node, in directory: String) -> NodePaths {
        runsInPlace
            ? NodePaths(inPlace: "\(directory)/\(node.folder)") : NodePaths(instance: node.isInstance ? node.id : nil)
    }

    /// Checks the plan, and the configuration of every node.
    package func check(in directory: String) throws(SetupError) {
        try check()
        for node in nodes { _ = try configuration(of: node, in: directory) }
    }

    /// Returns the text of a node's kvnode.yaml, after loading it as the node will.
    package func configuration(of node: Node, in directory: String) throws(SetupError) -> String {
        let own = ownSettings(of: node, paths(of: node, in: directory))
        let fixed = own.map(\.path) + ["insecure", "node.zone", "cluster.nodes", "cluster.join", "auth.bootstrap_file"]
        let extra = settings.ordered { $0.key < $1.key }
        if let path = extra.map(\.key).first(where: fixed.contains) {
            throw SetupError("--set \(path) is not allowed, because this setting follows from the hosts")
        }
        // Validate the `--set` values as flags first, so that an error quotes them as the operator typed them.
        try validate(Self.yaml(own), flags: extra.map { "\($0.key)=\($0.value)" })
        let text =
            "# Node \(node.id) of the cluster \(name). 'kvnode --config FILE --print-config' lists every setting.\n"
            + Self.yaml(own + extra.map { Line($0.key, $0.value) })
        try validate(text, flags: [])
        return text
    }

    private func validate(_ text: String, flags: [String]) throws(SetupError) {
        do {
            _ = try ConfigurationLoader.load(.init(file: (SetupFormat.configuration, Array(text.utf8)), flags: flags))
        } catch {
            throw SetupError("a node would refuse its configuration: \(error)")
        }
    }

    private func ownSettings(of node: Node, _ paths: NodePaths) -> [Line] {
        var lines = [Line("node.id", "\(node.id)"), Line("node.data_dir", paths.data)]
        if let zone = node.host.zone { lines.append(Line("node.zone", zone)) }
        lines.append(Line("cluster.name", name))
        if node.isFounder {
            let members = everyNode.filter(\.isFounder).map {
                "\n    - {id: \($0.id), peer: \(Self.scalar($0.host.endpoint(.peer).description))}"
            }
            lines.append(Line(path: "cluster.nodes", text: members.joined()))
        }
        if !node.isFounder || node.isReset == true {
            lines.append(Line("cluster.join", joinAddresses(for: [node]).joined(separator: " ")))
        }
        for listener in node.host.listeners {
            lines.append(Line("\(listener.section).listen", node.host.socket(listener).description))
            lines.append(Line("\(listener.section).advertise", node.host.endpoint(listener).description))
            // resp.tls also covers the sentinel.
            if listener != .sentinel { lines.append(Line("\(listener.section).tls", "true")) }
        }
        lines += [
            Line("tls.certificate", paths.file(SetupFormat.certificate)), Line("tls.key", paths.file(SetupFormat.key)),
            Line("tls.ca", paths.file(SetupFormat.authorities)), Line("auth.required", "true"),
        ]
        if node.isFounder { lines.append(Line("auth.bootstrap_file", paths.file(SetupFormat.administrator))) }
        return lines
    }

    /// The peer addresses at which these nodes ask to join; they learn of all members from the first that answers.
    ///
    /// The zones take turns, so that the list has a running node after the loss of a site.
    func joinAddresses(for joining: [Node]) -> [String] {
        let others = nodes.filter { other in !joining.contains { $0.id == other.id } }
        func turn(_ node: Node) -> (Int, Int) {
            (others.count { $0.host.zone == node.host.zone && $0.id < node.id }, node.id)
        }
        let chosen = others.isEmpty ? joining : others.ordered { turn($0) < turn($1) }
        return chosen.prefix(Self.joinAddressesMax).map { $0.host.endpoint(.peer).description }
    }

    private static let joinAddressesMax = 9

    // MARK: YAML

    private struct Line {
        let path: String
        /// The YAML that follows the key's colon.
        let text: String

        init(path: String, text: String) { (self.path, self.text) = (path, text) }

        init(_ path: String, _ value: String) { self.init(path: path, text: " " + ClusterPlan.scalar(value)) }
    }

    /// Nests the settings by their paths, in the order in which each section first appears.
    private static func yaml(_ lines: [Line], depth: Int = 0) -> String {
        func parts(_ line: Line) -> [Substring] { line.path.split(separator: ".") }
        var text = ""
        var rest = lines
        while let first = rest.first {
            let key = parts(first)[depth]
            let section = rest.filter { parts($0)[depth] == key }
            rest.removeAll { parts($0)[depth] == key }
            text += String(repeating: "  ", count: depth) + key + ":"
            text += parts(first).count == depth + 1 ? first.text + "\n" : "\n" + yaml(section, depth: depth + 1)
        }
        return text
    }

    private static func scalar(_ value: String) -> String {
        let isSimple = value.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || "/._-".contains($0)) }
        if isSimple, !["", "-", "null"].contains(value.lowercased()) { return value }
        return EscapedText.quoted(value)
    }
}
