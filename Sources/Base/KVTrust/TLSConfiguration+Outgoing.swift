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
}
