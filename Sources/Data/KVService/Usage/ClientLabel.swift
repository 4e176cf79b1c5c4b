package import KVRequests

/// Names the sender of a sampled request.
package struct ClientLabel: Hashable, Sendable {
    package var transport: ServedRequest.Transport
    /// The host and port, such as `10.0.0.1:4711` or `[::1]:4711`.
    package var address: String
    /// The name from CLIENT SETNAME; empty for other protocols.
    package var name: String
    package var user: String

    package init(_ transport: ServedRequest.Transport, address: String, name: String = "", user: String = "") {
        (self.transport, self.address, self.name, self.user) = (transport, address, name, user)
    }

    package init(_ transport: ServedRequest.Transport, host: String?, port: Int?) {
        guard let host, let port else {
            self.init(transport, address: "?")
            return
        }
        self.init(transport, address: host.contains(":") ? "[\(host)]:\(port)" : "\(host):\(port)")
    }
}

/// A client's connection, which is asked for its label only if one of its requests is sampled.
package protocol ClientConnection: Sendable {
    /// The label without the user's name, which only the client's session knows.
    var label: ClientLabel { get }
}
