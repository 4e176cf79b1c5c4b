import ArgumentParser
import NIOCore
import NIOEmbedded
import NIOSSL

/// The TLS settings for the connections to a Redis source.
struct RedisTLS: Sendable {
    private let context: NIOSSLContext
    /// The host in `--from`.
    private let givenHost: String

    /// Loads the PEM files; without `authorityFile`, the system's authorities are trusted.
    init(givenHost: String, authorityFile: String?, certificateFile: String?, keyFile: String?) throws {
        var configuration = TLSConfiguration.makeClientConfiguration()
        configuration.minimumTLSVersion = .tlsv12
        if let authorityFile { configuration.trustRoots = .certificates(try Self.certificates(in: authorityFile)) }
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
        self.givenHost = givenHost
    }

    private static func certificates(in file: String) throws -> [NIOSSLCertificate] {
        let bytes = Array(try givenText(file).utf8)
        guard let found = try? NIOSSLCertificate.fromPEMBytes(bytes), !found.isEmpty else {
            throw ValidationError("\(file) has no certificate in PEM format")
        }
        return found
    }

    /// Starts a handshake with the server `host`, which is connected at `peer`.
    ///
    /// The certificate must name the host or the peer's address. Clusters and sentinels announce addresses that are
    /// often not in the certificates, so the host in `--from` is accepted for such a server too.
    func session(host: String, peer: SocketAddress) throws -> TLSSession {
        // SNI allows neither IP addresses nor a trailing dot.
        let name = [host, givenHost].first { (try? SocketAddress(ipAddress: $0, port: 0)) == nil }
        let plainName = name.map { $0.hasSuffix(".") ? String($0.dropLast()) : $0 }
        return try TLSSession(NIOSSLClientHandler(context: context, serverHostname: plainName), peer: peer)
    }
}

/// Encrypts and decrypts one connection in memory, so that its socket can stay blocking.
///
/// Use it only on the thread that created it.
final class TLSSession {
    private let channel = EmbeddedChannel()

    fileprivate init(_ handler: NIOSSLClientHandler, peer: SocketAddress) throws {
        try channel.pipeline.syncOperations.addHandler(handler)
        channel.connect(to: peer, promise: nil)
    }

    deinit {
        // Mark the channel as inactive first, so that closing it does not wait for the server's final message.
        channel.pipeline.fireChannelInactive()
        channel.close(promise: nil)
        channel.embeddedEventLoop.advanceTime(by: .hours(1))
    }

    /// Queues plaintext, which is held back until the handshake has succeeded.
    func write(_ bytes: [UInt8]) { channel.writeAndFlush(ByteBuffer(bytes: bytes), promise: nil) }

    /// Returns the plaintext that these bytes from the server complete, which may be none.
    func decrypt(_ bytes: [UInt8]) throws -> [UInt8] {
        // A closed channel has no handlers, and would return the bytes unchanged.
        guard channel.isActive else { throw ChannelError.ioOnClosedChannel }
        try channel.writeInbound(ByteBuffer(bytes: bytes))
        var plaintext: [UInt8] = []
        while let piece = try channel.readInbound(as: ByteBuffer.self) { plaintext += Array(buffer: piece) }
        return plaintext
    }

    /// The bytes that must now be sent to the server.
    func takeOutput() throws -> [UInt8] {
        var output: [UInt8] = []
        while let piece = try channel.readOutbound(as: ByteBuffer.self) { output += Array(buffer: piece) }
        return output
    }

    /// Says why a handshake failed, and what to do.
    static func advice(for error: any Error) -> String {
        let text = "\(error)"
        if text.contains("CERTIFICATE_VERIFY_FAILED") {
            return "its certificate has expired or is from an untrusted CA; pass that CA's certificate with --from-ca"
        }
        if text.contains("failedToValidateHostname") {
            return "its certificate is for another host; use a name or an address that the certificate has"
        }
        if text.contains("WRONG_VERSION_NUMBER") { return "this port does not use TLS; write redis:// in --from" }
        if ["CERTIFICATE", "UNKNOWN_CA", "HANDSHAKE_FAILURE"].contains(where: { text.contains($0) }) {
            return "it demands a client certificate that it trusts; pass one with --from-cert and --from-key"
        }
        return "the TLS handshake failed: \(text)"
    }
}
