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
        let wrongName = peerHost.flatMap { DialedHost($0).fault }.map {
            CertificateDefect(text: $0, isolatesNode: true)
        }
        return [wrongName].compactMap { $0 } + lackingHosts + lackingUsages
    }
}
