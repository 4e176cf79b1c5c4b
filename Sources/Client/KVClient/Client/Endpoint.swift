/// Where a node listens: a host name or address, and a port.
public struct Endpoint: Hashable, Sendable, CustomStringConvertible {
    /// A name, an IPv4 address, or an IPv6 address without brackets.
    public let host: String
    /// The TCP port, 0 … 65,535.
    public let port: Int

    /// The endpoint at this host and port.
    public init(host: String, port: Int) {
        self.host = host
        self.port = port
    }

    /// Reads `host:port` or `[ipv6]:port`; nil if the text is neither.
    public init?(_ text: String) {
        guard let colon = text.lastIndex(of: ":") else { return nil }
        var host = text[..<colon]
        let digits = text[text.index(after: colon)...]
        guard !digits.isEmpty, digits.utf8.allSatisfy({ (0x30...0x39).contains($0) }) else { return nil }
        guard let port = Int(digits), (1...65_535).contains(port) else { return nil }
        if host.hasPrefix("["), host.hasSuffix("]") {
            host = host.dropFirst().dropLast()
        } else if host.contains(":") {
            return nil
        }
        guard !host.isEmpty, !host.contains(where: { $0.isWhitespace || $0 == "/" }) else { return nil }
        self.init(host: String(host), port: port)
    }

    /// The host without a trailing dot.
    private var plainHost: Substring { host.last == "." ? host.dropLast() : host[...] }

    /// Compares host and port, ignoring a trailing dot in the host name.
    public static func == (a: Endpoint, b: Endpoint) -> Bool { a.port == b.port && a.plainHost == b.plainHost }

    /// Hashes the same values that `==` compares.
    public func hash(into hasher: inout Hasher) {
        hasher.combine(plainHost)
        hasher.combine(port)
    }

    /// `host:port`, with brackets around an IPv6 address.
    public var description: String { host.contains(":") ? "[\(host)]:\(port)" : "\(host):\(port)" }
}
