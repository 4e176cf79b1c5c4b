import Glibc
import NIOSSL

/// The hosts in a certificate's `subjectAltName`.
struct CertificateNames {
    /// DNS names in lower case.
    var names: [String] = []
    /// IP addresses of 4 or 16 bytes.
    var addresses: [[UInt8]] = []

    /// Whether every client accepts the certificate for a host; a wildcard stands for one label (RFC 9525, 6.3).
    func covers(_ host: String) -> Bool {
        if let address = Self.address(host) { return addresses.contains(address) }
        let labels = host.lowercased().split(separator: ".")
        return names.map { $0.split(separator: ".") }.contains { $0 == labels || $0 == ["*"] + labels.dropFirst() }
    }

    /// Whether other nodes might accept the certificate for `host` even though `covers(_:)` returns false.
    ///
    /// A node could find a match through the host's resolved IP address, or through the certificate's common name.
    func mayCoverIndirectly(_ host: String) -> Bool {
        guard Self.address(host) == nil else { return false }
        let loopbacks = host == "localhost" ? [] : ["127.0.0.1", "::1"].compactMap(Self.address)
        return names.isEmpty || addresses.contains { !loopbacks.contains($0) }
    }

    private static func address(_ host: String) -> [UInt8]? {
        var bytes = [UInt8](repeating: 0, count: 16)
        if inet_pton(AF_INET, host, &bytes) == 1 { return Array(bytes.prefix(4)) }
        return inet_pton(AF_INET6, String(host.prefix { $0 != "%" }), &bytes) == 1 ? bytes : nil
    }
}

extension CertificateNames {
    init(_ certificate: NIOSSLCertificate) {
        self.init()
        for name in certificate._subjectAlternativeNames() {
            if name.nameType == .dnsName {
                names.append(String(decoding: name.contents, as: UTF8.self).lowercased())
            } else if name.nameType == .ipAddress {
                addresses.append(Array(name.contents))
            }
        }
    }
}
