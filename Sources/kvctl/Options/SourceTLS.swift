import ArgumentParser
import KVTrust
import NIOSSL

/// The TLS settings for the source of an import, from `--from-ca`, `--from-cert` and `--from-key`.
struct SourceTLS {
    let configuration: TLSConfiguration
    let context: NIOSSLContext

    /// Loads the PEM files; without `authorityFile`, the system's authorities are trusted.
    init(authorityFile: String?, certificateFile: String?, keyFile: String?) throws {
        var configuration = TLSConfiguration.outgoing
        if let authorityFile { configuration.trust(try Self.certificates(in: authorityFile)) }
        if let certificateFile {
            configuration.certificateChain = try Self.certificates(in: certificateFile).map { .certificate($0) }
            let file = keyFile ?? certificateFile
            let bytes = Array(try givenText(file).utf8)
            // Without a callback, the library would ask for a passphrase on the terminal.
            let key = try? NIOSSLPrivateKey(bytes: bytes, format: .pem) { (answer: NIOSSLPassphraseSetter<[UInt8]>) in
                answer([])
            }
            guard let key else {
                throw ValidationError("\(file) has no unencrypted private key in PEM format; pass one with --from-key")
            }
            configuration.privateKey = .privateKey(key)
        }
        do { context = try NIOSSLContext(configuration: configuration) } catch {
            throw ValidationError("cannot set up TLS: \(error); check that --from-key belongs to --from-cert")
        }
        self.configuration = configuration
    }

    private static func certificates(in file: String) throws -> [NIOSSLCertificate] {
        let bytes = Array(try givenText(file).utf8)
        guard let found = try? NIOSSLCertificate.fromPEMBytes(bytes), !found.isEmpty else {
            throw ValidationError("\(file) has no certificate in PEM format")
        }
        return found
    }

    /// Says why a handshake failed, and what to do.
    static func advice(for error: any Error, plainScheme: String) -> String {
        let text = "\(error)"
        if text.contains("CERTIFICATE_VERIFY_FAILED") {
            return "its certificate has expired or is from an untrusted CA; pass that CA's certificate with --from-ca"
        }
        if text.contains("failedToValidateHostname") {
            return "its certificate is for another host; use a name or an address that the certificate has"
        }
        if text.contains("WRONG_VERSION_NUMBER") {
            return "this port does not use TLS; write \(plainScheme):// in --from"
        }
        if ["CERTIFICATE", "UNKNOWN_CA", "HANDSHAKE_FAILURE"].contains(where: { text.contains($0) }) {
            return "it demands a client certificate that it trusts; pass one with --from-cert and --from-key"
        }
        return "the TLS handshake failed: \(text)"
    }
}
