import KVClient
import KVRedisFormat

/// Finds the current masters of a Redis Cluster.
final class ClusterLocator {
    private let links: RedisLinks
    private let usesTLS: Bool
    /// The nodes to ask, in order.
    private var candidates: [Endpoint]
    /// The endpoint of each node, by both of the addresses under which a redirection can name it.
    private var aliases: [Endpoint: Endpoint] = [:]

    init(_ connector: RedisConnector) {
        links = RedisLinks(connect: connector.link)
        usesTLS = connector.settings.tls != nil
        candidates = [connector.settings.address.endpoint]
    }

    func layout() throws -> SourceLayout {
        let (asked, view) = try firstAnswer(of: &candidates) { ($0, try self.view(of: $0)) }
        func endpoint(_ node: RedisClusterLayout.Node) -> Endpoint {
            // Certificates usually have names instead of addresses.
            if usesTLS, let hostname = node.hostname { return Endpoint(host: hostname, port: node.address.port) }
            return Endpoint(node.address, from: asked)
        }
        // A node whose address is unknown has the port 0.
        let nodes = view.nodes.filter { $0.address.port != 0 }
        let known = nodes.map(endpoint)
        candidates = [asked] + known.filter { $0 != asked }
        aliases = [:]
        for (node, endpoint) in zip(nodes, known) {
            for host in [node.address.host, node.hostname ?? ""] where !host.isEmpty {
                aliases[Endpoint(host: host, port: node.address.port)] = endpoint
            }
        }
        var ownViews: [RedisClusterLayout] = []
        for node in view.nodes where node.isMaster && !node.slots.isEmpty {
            ownViews.append(node.isMyself ? view : try ownView(of: node.id, at: endpoint(node)))
        }
        let layout = SourceLayout(view, ownViews: ownViews, endpoint: endpoint)
        // The node that was asked may be cut off from the others, so ask another one next time.
        if !layout.isAgreed { candidates = Array(candidates.dropFirst()) + [asked] }
        guard !layout.masters.isEmpty else { throw CtlFailure.outage("no master of the Redis Cluster owns a slot") }
        return layout
    }

    /// The endpoint that a redirection from `sender` stands for.
    func endpoint(of redirection: Redirection, from sender: Endpoint) -> Endpoint {
        let named = Endpoint(redirection.address, from: sender)
        return aliases[named] ?? named
    }

    private func ownView(of id: String, at master: Endpoint) throws -> RedisClusterLayout {
        do {
            let view = try self.view(of: master)
            guard view.myself.id == id else { throw CtlFailure.outage("another node than \(id) answers at \(master)") }
            return view
        } catch let failure as CtlFailure where failure.isOutage {
            let hint = "the Redis Cluster names this address for one of its masters"
            throw CtlFailure(failure.exit, failure.code, "\(failure.message) (\(hint))")
        }
    }

    private func view(of endpoint: Endpoint) throws -> RedisClusterLayout {
        try links.using(endpoint) { link in
            guard
                let view = RedisClusterLayout(
                    try link.accepted(link.askText("CLUSTER NODES"), "CLUSTER NODES").text ?? ""
                )
            else { throw link.unexpected("a malformed reply to CLUSTER NODES") }
            return view
        }
    }
}

/// Asks servers in order until one answers; those that fail move to the end of the list.
func firstAnswer<Answer>(of servers: inout [Endpoint], _ ask: (Endpoint) throws -> Answer) throws -> Answer {
    var failures: [CtlFailure] = []
    while true {
        do { return try ask(servers[0]) } catch let failure as CtlFailure where failure.isOutage {
            servers.append(servers.removeFirst())
            failures.append(failure)
            guard failures.count < servers.count else { throw failures[0] }
        }
    }
}

extension Endpoint {
    /// The endpoint of an address that `sender` has announced; an empty host or `?` means the sender's host.
    init(_ address: AnnouncedAddress, from sender: Endpoint) {
        self.init(host: ["", "?"].contains(address.host) ? sender.host : address.host, port: address.port)
    }
}
