import KVBase
import KVClient
import KVRedisFormat

/// A Redis installation: one server, the master behind a sentinel, or a Redis Cluster.
///
/// It reads each key from the master that has the key at that moment. Its methods block.
final class RedisSource {
    private enum Kind {
        /// `isPartial` says whether the server is one node of a Redis Cluster; nil if the server refuses to tell.
        case server(isPartial: Bool?)
        case sentinel(SentinelLocator)
        case cluster(ClusterLocator)
    }

    private struct Route: Hashable {
        let endpoint: Endpoint
        var isAsking = false
    }

    /// How often one read follows MOVED or ASK.
    private static let redirectionsMax = 8

    let links: RedisLinks
    private let kind: Kind
    private(set) var layout: SourceLayout
    /// The answers of `has` so far.
    private var knownDatabases: [UInt64: Bool] = [:]

    /// Connects, and finds out what the address belongs to.
    ///
    /// With `staysAtNode`, a node of a Redis Cluster is treated as a server on its own.
    init(_ connector: RedisConnector, staysAtNode: Bool = false) throws {
        let settings = connector.settings
        let link = try connector.open(settings.address.endpoint)
        let refusal = try link.tryLogin(settings.sentinelLogin ?? settings.address.login)
        let masters = try link.probe("SENTINEL MASTERS")
        links = RedisLinks(connect: connector.link)
        if case .array = masters {
            kind = .sentinel(try SentinelLocator(link, masters: masters, connector))
        } else {
            if let refusal { throw refusal }
            if case .error("NOAUTH", _) = masters { try link.accepted(masters, "SENTINEL") }
            guard settings.masterName == nil, settings.sentinelLogin == nil else {
                let problem = "\(link.endpoint) does not answer SENTINEL MASTERS"
                throw CtlFailure.usage("\(problem); name a sentinel in --from, or omit its options")
            }
            kind = staysAtNode ? .server(isPartial: true) : try Self.kind(of: link, connector)
            links.keep(link)
        }
        layout = SourceLayout(single: link.endpoint)
        try refresh()
    }

    private static func kind(of link: RedisLink, _ connector: RedisConnector) throws -> Kind {
        if let nodes = try link.probe("CLUSTER NODES").text {
            // A cluster's only master needs no search, and its own address may be unreachable, as behind a tunnel.
            guard let view = RedisClusterLayout(nodes), view.nodes.filter({ !$0.slots.isEmpty }) == [view.myself],
                Endpoint(view.myself.address, from: link.endpoint) != link.endpoint
            else { return .cluster(ClusterLocator(connector)) }
            return .server(isPartial: false)
        }
        // Fall back to HELLO, which needs no ACL permission.
        return .server(isPartial: try link.ask("HELLO 2")[field: "mode"].map { $0.text == "cluster" })
    }

    /// Whether all masters of a Redis Cluster are read.
    var isCluster: Bool {
        if case .cluster = kind { true } else { false }
    }

    /// Whether the source is one node of a Redis Cluster whose other masters are not read; nil if that is unknown.
    var isPartial: Bool? {
        if case .server(let isPartial) = kind { isPartial } else { false }
    }

    var description: String {
        let addresses = layout.masters.map(\.endpoint.description).joined(separator: ", ")
        return switch kind {
        case .server: "the server at \(addresses)"
        case .sentinel(let locator): "the master '\(locator.name)' at \(addresses)"
        case .cluster: "a Redis Cluster with \(counted(layout.masters.count, "master")) at \(addresses)"
        }
    }

    /// Looks up the masters again.
    func refresh() throws {
        switch kind {
        case .server: break
        case .sentinel(let locator): layout = try locator.layout()
        case .cluster(let locator): layout = try locator.layout()
        }
    }

    /// Whether the source has a database, even an empty one; a Redis Cluster usually has only database 0.
    func has(_ database: Database) throws -> Bool {
        let number = UInt64(database.number)
        if let known = knownDatabases[number] { return known }
        let exists = try layout.masters.contains { master in
            try links.using(master.endpoint) { try $0.select(number) }
        }
        knownDatabases[number] = exists
        return exists
    }

    /// Runs `body`, and throws if keys may have moved between masters meanwhile, so that `body` could have missed them.
    func whileAtRest(remedy: String, _ body: () throws -> Void) throws {
        guard isCluster else { return try body() }
        let before = layout
        guard before.isAtRest else {
            throw CtlFailure(.error, "source_moved", "the Redis Cluster is moving slots; \(remedy)")
        }
        try body()
        try refresh()
        guard layout == before else {
            let problem = "the Redis Cluster failed over or was resharded meanwhile, so keys may have been missed"
            throw CtlFailure(.error, "source_moved", "\(problem); \(remedy)")
        }
    }

    /// Reads the keys in any order, and passes nil for those that do not exist.
    func read(_ keys: [[UInt8]], in database: UInt64, _ receive: ([UInt8], SourceValue?) throws -> Void) throws {
        var routes = Dictionary(grouping: keys) {
            Route(endpoint: (layout.owner(of: $0) ?? layout.masters[0]).endpoint)
        }
        for _ in 0...Self.redirectionsMax {
            for (route, keys) in exchange(&routes, with: [:]) {
                try links.using(route.endpoint) { link in
                    try link.read(keys, in: database, isAsking: route.isAsking) { key, state in
                        switch state {
                        case .absent: try receive(key, nil)
                        case .present(let value): try receive(key, value)
                        case .elsewhere(let redirection):
                            routes[try follow(redirection, from: route.endpoint), default: []].append(key)
                        }
                    }
                }
            }
            if routes.isEmpty { return }
        }
        throw CtlFailure.outage("the masters of the Redis Cluster keep redirecting a key to each other")
    }

    private func follow(_ redirection: Redirection, from sender: Endpoint) throws -> Route {
        guard case .cluster(let locator) = kind else { throw CtlFailure.slotsLeft(sender) }
        return Route(endpoint: locator.endpoint(of: redirection, from: sender), isAsking: redirection.needsAsking)
    }
}

extension CtlFailure {
    /// The failure of an import that reads only one node of a Redis Cluster, when keys are on another node.
    static func slotsLeft(_ endpoint: Endpoint) -> CtlFailure {
        let remedy = "import the whole Redis Cluster, without --partial-source and as a user with +cluster|nodes"
        return CtlFailure(.error, "source_refused", "keys of \(endpoint) are now on another master; \(remedy)")
    }
}
