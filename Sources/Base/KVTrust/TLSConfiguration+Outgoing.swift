import Glibc
package import NIOSSL

extension TLSConfiguration {
    /// The settings from which every outgoing connection through NIOSSL starts; `CTLS` has the same rules for nodes.
    package static var outgoing: TLSConfiguration {
        var configuration = makeClientConfiguration()
        configuration.minimumTLSVersion = .tlsv12
        // BoringSSL's default list lacks Ed25519 and P-521.
        configuration.verifySignatureAlgorithms = [
            .ecdsaSecp256R1Sha256, .rsaPssRsaeSha256, .rsaPkcs1Sha256, .ecdsaSecp384R1Sha384, .rsaPssRsaeSha384,
            .rsaPkcs1Sha384, .ecdsaSecp521R1Sha512, .rsaPssRsaeSha512, .rsaPkcs1Sha512, .ed25519, .rsaPkcs1Sha1,
        ]
        return configuration
    }

    /// Trusts only these CAs.
    ///
    /// Of several certificates of one CA, BoringSSL takes the first, even if it has expired. So the expired ones are
    /// left out, and the one that stays valid longest comes first.
    package mutating func trust(_ authorities: [NIOSSLCertificate]) {
        let now = time(nil)
        let unexpired = authorities.filter { $0.notValidAfter > now }
        let rank = { (certificate: NIOSSLCertificate) in
            certificate.notValidBefore > now ? 0 : certificate.notValidAfter
        }
        trustRoots = .certificates(unexpired.isEmpty ? authorities : unexpired.sorted { rank($0) > rank($1) })
    }
}
