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
        missingUsages = certificate.missingUsages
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
