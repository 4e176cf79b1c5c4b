/// The address that a node announces for clients: `host:port`, with IPv6 addresses in brackets.
struct ClientAddress: Sendable, Equatable, CustomStringConvertible {
    let host: String
    let port: Int

    /// Parses an announced address; returns nil if it has no port.
    init?(_ announced: String) {
        guard let colon = announced.lastIndex(of: ":"), let port = Int(announced[announced.index(after: colon)...])
        else { return nil }
        var host = announced[..<colon]
        if host.hasPrefix("["), host.hasSuffix("]") { host = host.dropFirst().dropLast() }
        (self.host, self.port) = (String(host), port)
    }

    /// Parses an announced address; if it has no port, the whole text is the host, and the port is 0.
    init(orHost announced: String) {
        let parsed = ClientAddress(announced)
        (host, port) = (parsed?.host ?? announced, parsed?.port ?? 0)
    }

    /// The address in Redis's format: IPv6 has no brackets (`::1:6379`), because clients split at the last colon.
    var description: String { "\(host):\(port)" }
}
