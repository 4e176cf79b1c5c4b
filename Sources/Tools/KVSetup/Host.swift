package import KVConfiguration

/// One node's machine, ports and zone, as the operator writes them: `ADDRESS[:PORT][,OPTION=VALUE]…`.
package struct Host: Codable, Equatable, Sendable {
    package enum Listener: String, CaseIterable, Sendable {
        case resp
        case sentinel
        case http
        case grpc
        case peer
        case etcd

        var defaultPort: Int {
            switch self {
            case .resp: 6400
            case .sentinel: 6420
            case .http: 8080
            case .grpc: 9080
            case .peer: 7400
            case .etcd: 2379
            }
        }

        /// The listener's section in a node's configuration.
        var section: String { self == .sentinel ? "resp_sentinel" : rawValue }
    }

    /// The name or IP address at which clients and other nodes reach the host.
    package private(set) var address: String
    package var zone: String?
    /// The IP address to listen on, if the operator chose one.
    private(set) var listen: String?
    /// More names for this host's certificate.
    package internal(set) var aliases: [String] = []
    /// The ports that differ from the defaults, by listener; `etcd` is listed whenever that listener is on.
    private var ports: [String: Int] = [:]

    /// Parses a host; `:PORT` sets the Redis port, and shifts the other ports by the same amount.
    package init(_ text: String) throws(SetupError) { try self.init(text, servesEtcd: false) }

    /// The option `etcd=PORT` turns that listener on even if `servesEtcd` is false.
    package init(_ text: String, servesEtcd: Bool) throws(SetupError) {
        if servesEtcd { ports = [Listener.etcd.rawValue: Listener.etcd.defaultPort] }
        let parts = text.split(separator: ",").map(Self.trimmed).filter { !$0.isEmpty }
        let first = String(parts.first ?? "")
        if let name = HostName.canonical(first) {
            address = name
        } else if let given = HostPort(first), let name = HostName.canonical(given.host) {
            address = name
            let shift = given.port - Listener.resp.defaultPort
            for listener in listeners { set(listener, listener.defaultPort + shift) }
        } else {
            throw SetupError(
                "'\(first)' is not a host; expected a name or an IP address, such as kv1.example.net, 10.0.0.1:6401 or"
                    + " [fd00::1]:6401, then options such as ,zone=a"
            )
        }
        // TLS libraries refuse such a name even if the certificate has it. Stored plans may still contain one.
        guard !address.contains("_") else {
            throw SetupError("TLS allows no underscore in the host name '\(address)'; use a hyphen, or an IP address")
        }
        for option in parts.dropFirst() { try take(option) }
        try check()
    }

    var servesEtcd: Bool { ports[Listener.etcd.rawValue] != nil }

    var listeners: [Listener] { Listener.allCases.filter { $0 != .etcd || servesEtcd } }

    package func endpoint(_ listener: Listener) -> HostPort {
        HostPort(host: address, port: ports[listener.rawValue] ?? listener.defaultPort)
    }

    /// The address to bind; the default is a wildcard, which also works behind NAT.
    func socket(_ listener: Listener) -> HostPort {
        let own = address == "localhost" ? "127.0.0.1" : address
        let wildcard = address.contains(":") ? "::" : "0.0.0.0"
        return HostPort(host: listen ?? (isLoopback ? own : wildcard), port: endpoint(listener).port)
    }

    package var isLoopback: Bool { endpoint(.peer).isLoopback }

    /// Identifies the host's machine; all loopback addresses give the same text.
    var machine: String { isLoopback ? "localhost" : address }

    /// Validates the host, whether it was parsed from an argument or decoded from a plan.
    func check() throws(SetupError) {
        guard HostName.canonical(address) == address, !endpoint(.peer).isWildcard else {
            throw SetupError("nobody can connect to '\(address)'; give the host's own name or IP address")
        }
        if let listen, HostName.canonical(listen) != listen || !HostName.isAddress(listen) {
            throw SetupError("\(address): listen=\(listen) is not an IP address; give one such as 10.0.0.1 or ::")
        }
        for listener in listeners where !(1...65_535).contains(endpoint(listener).port) {
            throw SetupError(
                "\(address): the \(listener) port would be \(endpoint(listener).port); choose one from 1 to 65535 with"
                    + " ,\(listener)=PORT"
            )
        }
        if let zone, !(1...64).contains(zone.utf8.count) || !zone.utf8.allSatisfy({ $0 > 0x20 && $0 != 0x7f }) {
            throw SetupError("\(address): '\(zone)' is not a zone; expected one word of at most 64 bytes")
        }
        for alias in aliases { _ = try HostName.alias(alias) }
    }

    private mutating func take(_ option: Substring) throws(SetupError) {
        guard let equals = option.firstIndex(of: "=") else {
            throw SetupError("'\(option)' after \(address) is not OPTION=VALUE; separate hosts with spaces, not commas")
        }
        let name = Self.trimmed(option[..<equals]).lowercased()
        let value = String(Self.trimmed(option[equals...].dropFirst()))
        switch name {
        case "zone": zone = value
        case "alias": aliases.append(try HostName.alias(value))
        case "listen": listen = HostName.canonical(value) ?? value
        default:
            guard let listener = Listener(rawValue: name) else {
                let known = (["zone", "alias", "listen"] + Listener.allCases.map(\.rawValue)).joined(separator: ", ")
                throw SetupError("\(address): unknown option '\(name)'; expected one of \(known)")
            }
            guard let port = Int(value) else { throw SetupError("\(address): '\(value)' is not a port number") }
            set(listener, port)
        }
    }

    private mutating func set(_ listener: Listener, _ port: Int) {
        ports[listener.rawValue] = port == listener.defaultPort && listener != .etcd ? nil : port
    }

    /// Lists of hosts often come from files, with carriage returns or a byte-order mark.
    static func trimmed(_ text: Substring) -> Substring {
        let isBlank = { (character: Character) in character.isWhitespace || character == "\u{feff}" }
        var rest = text.drop(while: isBlank)
        while rest.last.map(isBlank) == true { rest.removeLast() }
        return rest
    }
}

extension [Host] {
    /// Assigns the comma-separated zones in `list` round-robin to the hosts that have no zone.
    package mutating func deal(zones list: String) throws(SetupError) {
        let zones = list.split(separator: ",").map { String(Host.trimmed($0)) }
        let open = indices.filter { self[$0].zone == nil }
        guard !zones.isEmpty, zones.count <= open.count else {
            throw SetupError("--zones lists \(zones.count) zones for \(open.count) hosts; give each zone a host")
        }
        for (turn, index) in open.enumerated() { self[index].zone = zones[turn % zones.count] }
    }
}
