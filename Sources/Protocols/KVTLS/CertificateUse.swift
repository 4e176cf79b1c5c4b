import NIOCore
import NIOEmbedded
import NIOSSL

/// A reason why clients or other nodes would refuse a certificate that this node can load.
package struct CertificateDefect: Sendable, Equatable {
    /// The problem and its remedy.
    package let text: String
    /// Whether the defect is certain to keep other nodes from connecting to this node.
    package let isolatesNode: Bool
    /// The advertised host that the certificate lacks, if that is the defect.
    package var host: String?
}

/// The hosts that a node advertises for its listeners with TLS.
package struct CertificateUse: Sendable {
    private let clientHosts: [String]
    let peerHost: String?

    /// `peerHost` is nil if nodes do not use TLS with each other.
    package init(clientHosts: [String] = [], peerHost: String? = nil) {
        self.clientHosts = clientHosts
        self.peerHost = peerHost
    }

    var hosts: [String] { Set(clientHosts + [peerHost].compactMap { $0 }).sorted() }

    /// Reports each host name and key usage that is missing from the certificate in `path`.
    func defects(_ names: CertificateNames, _ facts: CertificateFacts, path: String) -> [CertificateDefect] {
        let lackingHosts = hosts.filter { !names.covers($0) }.map { host in
            CertificateDefect(
                text: "the certificate in \(path) lacks \(host), which this node advertises: issue one with that host"
                    + " in its subjectAltName, as 'kvctl certificates renew --add-alias \(host)' does",
                isolatesNode: host == peerHost && !names.mayCoverIndirectly(host),
                host: host
            )
        }
        let lackingUsages = facts.missingUsages.filter { peerHost != nil || $0 == "serverAuth" }.map { usage in
            CertificateDefect(
                text: "the certificate in \(path) lacks \(usage) in its extendedKeyUsage: issue one that has it",
                isolatesNode: peerHost != nil
            )
        }
        return lackingHosts + lackingUsages
    }
}

extension NIOSSLContext {
    /// Whether this context accepts its own certificate chain.
    ///
    /// It runs an in-memory handshake with the context as both client and server.
    var trustsItself: Bool {
        let (client, server) = (EmbeddedChannel(), EmbeddedChannel())
        defer {
            for channel in [client, server] {
                // Mark the channel as inactive first, so that closing it does not wait for the other end's final TLS
                // message.
                channel.pipeline.fireChannelInactive()
                _ = try? channel.finish()
            }
        }
        do {
            try server.pipeline.syncOperations.addHandler(NIOSSLServerHandler(context: self))
            try client.pipeline.syncOperations.addHandler(NIOSSLClientHandler(context: self, serverHostname: nil))
            let address = try SocketAddress(ipAddress: "127.0.0.1", port: 0)
            for channel in [server, client] { channel.connect(to: address, promise: nil) }
            while let request = try client.readOutbound(as: ByteBuffer.self) {
                try server.writeInbound(request)
                while let reply = try server.readOutbound(as: ByteBuffer.self) { try client.writeInbound(reply) }
            }
            return true
        } catch {
            return false
        }
    }
}
