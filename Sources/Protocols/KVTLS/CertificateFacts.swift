import KVListening
import NIOSSL

/// A certificate's validity period and key usages.
///
/// Other nodes check these in addition to the issuer and the host names.
struct CertificateFacts: Equatable {
    /// The validity period, in seconds since 1970.
    var begins: Int64
    var ends: Int64
    /// The purposes that nodes need but that the certificate's `extendedKeyUsage` lacks.
    var missingUsages: [String] = []

    init(begins: Int64, ends: Int64, missingUsages: [String] = []) {
        (self.begins, self.ends, self.missingUsages) = (begins, ends, missingUsages)
    }

    init(_ certificate: NIOSSLCertificate) {
        self.init(begins: Int64(certificate.notValidBefore), ends: Int64(certificate.notValidAfter))
        // A certificate that was parsed can always be serialized.
        missingUsages = (try? certificate.toDERBytes()).map(Self.missingUsages) ?? []
    }

    /// Why other nodes would refuse the certificate's dates or usages, or nil; `now` is in seconds since 1970.
    func fault(of certificate: String, at now: Int64) -> String? {
        if now < begins {
            return
                "\(certificate) is not valid before \(httpDate(Int(begins))), but this host's time is \(httpDate(Int(now))): check the clocks"
        }
        if now >= ends { return "\(certificate) has expired: renew it" }
        guard !missingUsages.isEmpty else { return nil }
        return "\(certificate) lacks \(missingUsages.joined(separator: " and ")) in its extendedKeyUsage: a node both "
            + "accepts and opens connections, so issue one for serverAuth and clientAuth"
    }

    // MARK: DER

    /// The object ids of `extendedKeyUsage` (2.5.29.37) and of its purposes (RFC 5280, 4.2.1.12).
    private static let extensionID: [UInt8] = [0x06, 0x03, 0x55, 0x1d, 0x25]
    private static let anyUsage: [UInt8] = [0x06, 0x04, 0x55, 0x1d, 0x25, 0x00]
    private static let usages: [(name: String, id: [UInt8])] = [
        ("serverAuth", [0x06, 0x08, 0x2b, 0x06, 0x01, 0x05, 0x05, 0x07, 0x03, 0x01]),
        ("clientAuth", [0x06, 0x08, 0x2b, 0x06, 0x01, 0x05, 0x05, 0x07, 0x03, 0x02]),
    ]

    /// Returns the required purposes that a DER certificate lacks.
    ///
    /// A certificate without the `extendedKeyUsage` extension allows all purposes.
    static func missingUsages(_ bytes: [UInt8]) -> [String] {
        guard let offset = bytes.firstRange(of: extensionID)?.upperBound else { return [] }
        var rest = bytes[offset...]
        // Skips the optional `critical` flag.
        if rest.starts(with: [0x01, 0x01]) { rest = rest.dropFirst(3) }
        // The list of usages is wrapped in an octet string. It is normally under 128 bytes, so only one-byte lengths
        // are parsed.
        guard rest.count > 2, rest.first == 0x04, let length = rest.dropFirst().first, length < 128 else { return [] }
        let list = rest.dropFirst(2).prefix(Int(length))
        if list.firstRange(of: anyUsage) != nil { return [] }
        return usages.filter { list.firstRange(of: $0.id) == nil }.map(\.name)
    }
}

extension CertificateFacts {
    /// Explains a failed handshake between nodes; `other` describes the peer's certificate, if it sent one.
    static func explain(
        _ error: SessionError,
        own: CertificateFacts,
        other: CertificateFacts?,
        at now: Int64
    ) -> String {
        if let fault = own.fault(of: "this node's certificate", at: now) { return "TLS: \(fault)" }
        if let fault = other?.fault(of: "the other node's certificate", at: now) { return "TLS: \(fault)" }
        guard let name = error.code else { return "TLS: \(error)" }
        let advice =
            switch name {
            case "WRONG_VERSION_NUMBER": "the other node does not use TLS: peer.tls must be the same on all nodes"
            case "SSLV3_ALERT_BAD_CERTIFICATE", "SSLV3_ALERT_CERTIFICATE_EXPIRED":
                "the other node rejected this node's certificate as expired or not yet valid: compare the clocks"
            case "SSLV3_ALERT_UNSUPPORTED_CERTIFICATE":
                "the other node rejected the key usage of this node's certificate: it needs serverAuth and clientAuth"
            default: "compare tls.certificate and tls.ca of both nodes"
            }
        return "TLS: \(name): \(advice) (docs/operations/security.md)"
    }
}
