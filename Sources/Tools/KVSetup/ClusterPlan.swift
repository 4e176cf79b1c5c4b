import FoundationEssentials
import KVBase
import KVConfiguration

/// Everything that the operator has decided about a cluster; the hosts' files follow from it.
package struct ClusterPlan: Codable, Equatable, Sendable {
    package struct Node: Codable, Equatable, Sendable {
        package let id: Int
        package internal(set) var host: Host
        /// The name of the node's folder in the set-up folder.
        package let folder: String
        /// Whether the node is in `cluster.nodes`; all other nodes join.
        package let isFounder: Bool
        /// Whether the node needs its own service and paths, because its machine already had a node.
        package let isInstance: Bool
        /// A removed node stays in the plan, so that its id is never used again.
        var isRemoved = false
        /// Whether the node must join although it may be a founder; nil if it has never been reset.
        var isReset: Bool?
    }

    package static let daysDefault = 365
    package static let dayRange = 1...Authority.days

    private var format = SetupFormat.version
    package let name: String
    /// Whether the nodes run from their folders, instead of being installed.
    package let runsInPlace: Bool
    /// How long a node's certificate is valid.
    package var days = daysDefault
    /// More names for every node's certificate.
    package private(set) var aliases: [String] = []
    /// More settings for every node, by path.
    private(set) var settings: [String: String] = [:]
    private(set) var everyNode: [Node] = []

    package var nodes: [Node] { everyNode.filter { !$0.isRemoved } }

    /// Whether all nodes have the listener `etcd`, so that an added node should have it too.
    package var servesEtcd: Bool { nodes.allSatisfy(\.host.servesEtcd) }

    /// Plans a new cluster; each of `settings` is `path=value`.
    ///
    /// By default, the nodes run in place if their addresses are loopback addresses.
    package init(
        name: String,
        hosts: [Host],
        aliases: [String] = [],
        settings: [String] = [],
        runsInPlace: Bool? = nil
    ) throws(SetupError) {
        self.name = name
        self.runsInPlace = runsInPlace ?? hosts.allSatisfy(\.isLoopback)
        for setting in settings {
            guard let equals = setting.firstIndex(of: "=") else {
                throw SetupError("--set \(setting) has no value; expected path=value, such as cluster.shards=64")
            }
            self.settings[String(setting[..<equals])] = String(setting[equals...].dropFirst())
        }
        for (index, host) in hosts.enumerated() {
            append(host, id: index + 1, isFounder: true, sharesMachine: hosts.count { $0.machine == host.machine } > 1)
        }
        try changeAliases(adding: aliases, removing: [], of: [])
        try check()
    }

    /// Adds a node that will join; by default, its id follows the highest id so far.
    package mutating func add(_ host: Host, id given: Int? = nil) throws(SetupError) -> Node {
        if let old = nodes.first(where: { $0.host.endpoint(.peer) == host.endpoint(.peer) }) {
            throw SetupError(
                "\(host.endpoint(.peer)) is the address of node \(old.id); give the new node its own port, or first run"
                    + " 'kvctl host remove \(old.id)' if that node is gone"
            )
        }
        var changed = self
        let id = given ?? (everyNode.map(\.id).max() ?? 0) + 1
        changed.append(
            host,
            id: id,
            isFounder: false,
            sharesMachine: nodes.contains { $0.host.machine == host.machine }
        )
        try changed.check()
        self = changed
        return everyNode[everyNode.count - 1]
    }

    package mutating func remove(_ node: Node) throws(SetupError) {
        guard nodes.count > 1 else { throw SetupError("node \(node.id) is the last node, and cannot be removed") }
        for index in everyNode.indices where everyNode[index].id == node.id { everyNode[index].isRemoved = true }
    }

    /// Makes nodes join the others, instead of founding the cluster again when they start without data.
    mutating func reset(_ chosen: [Node]) throws(SetupError) {
        guard chosen.count < nodes.count else {
            throw SetupError("no host would be left for the others to join; name only the hosts that were lost")
        }
        for index in everyNode.indices where chosen.contains(where: { $0.id == everyNode[index].id }) {
            everyNode[index].isReset = true
        }
    }

    /// Finds each of several nodes once.
    package func nodes(named texts: [String]) throws(SetupError) -> [Node] {
        let ids = try texts.map(node).map(\.id)
        return nodes.filter { ids.contains($0.id) }
    }

    /// Finds a node by its id, its address or the name of its folder.
    package func node(_ text: String) throws(SetupError) -> Node {
        let word = Host.trimmed(text[...]).split(separator: "/").last ?? ""
        let found = nodes.filter {
            Int(word) == $0.id || word == $0.folder || HostName.canonical(word) == $0.host.address
        }
        if found.count == 1 { return found[0] }
        let listed = (found.isEmpty ? nodes : found).map { "\($0.id) (\($0.host.endpoint(.resp)))" }
        let problem = found.isEmpty ? "is not in this set-up" : "has several nodes"
        throw SetupError("'\(text)' \(problem); give one of the ids \(listed.joined(separator: ", "))")
    }

    /// Changes the aliases of the given nodes, or without nodes the aliases that all nodes share.
    package mutating func changeAliases(adding: [String], removing: [String], of chosen: [Node]) throws(SetupError) {
        let (added, removed) = (try adding.map(HostName.alias), try removing.map(HostName.alias))
        func change(_ aliases: inout [String], _ owner: String) throws(SetupError) {
            if let unknown = removed.first(where: { !aliases.contains($0) }) {
                throw SetupError("\(unknown) is not an alias of \(owner); 'kvctl certificates list' shows the names")
            }
            aliases = Set(aliases + added).subtracting(removed).ordered()
        }
        if chosen.isEmpty { try change(&aliases, "all nodes") }
        for index in everyNode.indices where chosen.contains(where: { $0.id == everyNode[index].id }) {
            let owner = "node \(everyNode[index].id) alone"
            try change(&everyNode[index].host.aliases, owner)
        }
    }

    /// The names in a node's certificate; the loopback names serve clients on the node's own machine.
    package func names(of node: Node) -> [String] {
        let all =
            [node.host.address] + node.host.aliases + aliases
            + [HostName.binding(node.id), "localhost", "127.0.0.1", "::1"]
        var seen: Set<String> = []
        return all.filter { seen.insert($0).inserted }
    }

    private mutating func append(_ host: Host, id: Int, isFounder: Bool, sharesMachine: Bool) {
        let taken = SetupFormat.topFiles + everyNode.map(\.folder)
        // scp would read a colon in a folder's name as the end of a host.
        var folder = sharesMachine || host.address.contains(":") ? "node-\(id)" : host.address
        while taken.contains(folder) { folder += "-\(id)" }
        let isInstance = nodes.contains { $0.host.machine == host.machine && !$0.isInstance }
        everyNode.append(Node(id: id, host: host, folder: folder, isFounder: isFounder, isInstance: isInstance))
    }

    // MARK: Checks

    package func check() throws(SetupError) {
        guard Self.isWord(name, bytesMax: 40) else {
            throw SetupError("'\(name)' cannot name a cluster; use at most 40 letters, digits, dots, - and _")
        }
        guard Self.dayRange.contains(days) else {
            throw SetupError("a certificate cannot last \(days) days; choose 1 to \(Self.dayRange.upperBound)")
        }
        guard !nodes.isEmpty else { throw SetupError("the cluster has no host; name at least one") }
        for alias in aliases { _ = try HostName.alias(alias) }
        for (index, node) in everyNode.enumerated() {
            try node.host.check()
            guard (1..<Int(Int32.max)).contains(node.id), !everyNode[..<index].contains(where: { $0.id == node.id })
            else { throw SetupError("the id \(node.id) is invalid or has been used; choose a new number from 1") }
            guard Self.isWord(node.folder, bytesMax: 255) else {
                throw SetupError("'\(node.folder)' cannot name the folder of node \(node.id)")
            }
            if let other = HostName.node(namedBy: node.host.address), other != node.id {
                throw SetupError(
                    "\(node.host.address) would be node \(node.id), but its name marks a certificate of node \(other);"
                        + " give the host's full name or its IP address"
                )
            }
        }
        try checkAddresses()
    }

    private func checkAddresses() throws(SetupError) {
        let nodes = nodes
        if let local = nodes.first(where: \.host.isLoopback), let far = nodes.first(where: { !$0.host.isLoopback }) {
            throw SetupError(
                "\(far.host.address) cannot reach \(local.host.address); give every host's network address"
            )
        }
        var owners: [HostPort: String] = [:]
        for node in nodes {
            for listener in node.host.listeners {
                let place = node.host.isLoopback ? node.host.socket(listener) : node.host.endpoint(listener)
                let owner = "the \(listener) port of node \(node.id)"
                guard let other = owners.updateValue(owner, forKey: place) else { continue }
                throw SetupError(
                    "\(place) would be \(other) and \(owner); list each host once, or give each node of a machine its"
                        + " own port, such as \(HostPort(host: place.host, port: 6400 + node.id % 20))"
                )
            }
        }
    }

    private static func isWord(_ text: String, bytesMax: Int) -> Bool {
        (1...bytesMax).contains(text.utf8.count) && text.first != "." && text.first != "-"
            && text.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || "._-".contains($0)) }
    }

    // MARK: The file

    package init(decoding bytes: [UInt8]) throws(SetupError) {
        struct Header: Decodable { let format: Int }
        do {
            let format = try JSONDecoder().decode(Header.self, from: Data(bytes)).format
            guard format == SetupFormat.version else {
                throw SetupError("it has format \(format); use the kvctl that wrote it")
            }
            self = try JSONDecoder().decode(Self.self, from: Data(bytes))
        } catch {
            throw error as? SetupError ?? SetupError("it is damaged; restore it from your copy: \(error)")
        }
        try check()
    }

    package func encoded() throws -> [UInt8] {
        let encoder = JSONEncoder()
        encoder.outputFormatting = [.prettyPrinted, .sortedKeys, .withoutEscapingSlashes]
        return Array(try encoder.encode(self)) + "\n".utf8
    }
}
