package struct TLSFiles: Sendable, Equatable {
    /// The node's certificate and any intermediate certificates, in PEM.
    package var certificate: String
    /// The certificate's private key, in PEM.
    package var key: String
    /// The CA certificates for verifying other nodes, in PEM; nil if none are configured.
    package var authority: String?
    /// The CA certificates for verifying the clients of the listener `etcd`, in PEM; nil if they need no certificate.
    package var clientAuthority: String?

    package init(certificate: String, key: String, authority: String? = nil, clientAuthority: String? = nil) {
        self.certificate = certificate
        self.key = key
        self.authority = authority
        self.clientAuthority = clientAuthority
    }
}

/// A TLS failure, such as an unusable file, with a message for operators.
package struct TLSError: Error, Sendable, CustomStringConvertible {
    package let description: String

    init(_ description: String) { self.description = description }
}
