/// Where clients reach a node, as it announced it: `host:port`, IPv6 addresses in brackets.
struct ClientAddress: Sendable, Equatable, CustomStringConvertible {
    let host: String
    let port: Int

    /// Reads what a node announced; nil where it has no port.
    init?(_ announced: String) {
        guard let colon = announced.lastIndex(of: ":"), let port = Int(announced[announced.index(after: colon)...])
        else { return nil }
        var host = announced[..<colon]
        if host.hasPrefix("["), host.hasSuffix("]") { host = host.dropFirst().dropLast() }
        (self.host, self.port) = (String(host), port)
    }

    /// As Redis writes it for its clients, which cut at the last colon: an IPv6 address has no brackets (`::1:6379`).
    var description: String { "\(host):\(port)" }
}
