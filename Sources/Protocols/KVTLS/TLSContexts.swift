import Glibc
import KVListening
package import KVSockets
package import Logging
package import NIOCore
import NIOSSL
import Synchronization

/// Adds TLS to connections, and loads renewed certificates without a restart.
///
/// If `reload` finds unusable files, such as a half-written one or a mismatched key, it logs that and keeps the old
/// contexts. A connection keeps the context that it started with.
///
/// Peers authenticate each other with certificates from the configured CA. Among clients, only those of the etcd
/// listener can be required to present a certificate.
///
/// TLS 1.2 and 1.3 are supported, and BoringSSL refuses renegotiation. Thread-safe.
package final class TLSContexts: Sendable {
    private struct Contexts {
        var clients: ContextHandle
        /// For clients that negotiate HTTP/2 through ALPN.
        var http2Clients: ContextHandle
        var etcdClients: ContextHandle
        /// For both directions; without `tls.ca`, it trusts no node.
        var peers: ContextHandle
        var expiry: CertificateExpiry
        /// This node's certificate.
        var own: CertificateFacts
        var certificate: NIOSSLCertificate
    }

    private struct State {
        var contexts: Contexts
        var read: [[UInt8]]
        var defects: [CertificateDefect]
        /// Why the last reload failed; the contexts then come from the previous files.
        var fault: String?
    }

    private let files: TLSFiles
    private let node: UInt64?
    private let use: CertificateUse
    private let requiresForwardSecrecy: Bool
    private let state: Mutex<State>
    private let logger: Logger
    private let notices: ClientNotices
    let handshakeTimeout: TimeAmount

    /// Reads the certificate files.
    ///
    /// `node` is this node's id. Later reloads check the certificate against `node` and `use`, and refuse it if it has
    /// new defects.
    /// - Throws: `TLSError` if a file is unusable.
    package init(
        _ files: TLSFiles,
        node: UInt64? = nil,
        use: CertificateUse = CertificateUse(),
        requiresForwardSecrecy: Bool = true,
        handshakeTimeout: TimeAmount = .seconds(10),
        logger: Logger
    ) throws(TLSError) {
        self.files = files
        self.node = node
        self.use = use
        self.requiresForwardSecrecy = requiresForwardSecrecy
        self.logger = logger
        notices = ClientNotices(logger)
        self.handshakeTimeout = handshakeTimeout
        let read = try Self.read(files)
        let contexts = try Self.contexts(files, read, requiresForwardSecrecy: requiresForwardSecrecy)
        state = Mutex(State(contexts: contexts, read: read, defects: Self.defects(of: contexts, files, node, use)))
    }

    /// Loads changed files, and returns whether it loaded any.
    ///
    /// Blocks while it reads.
    @discardableResult
    package func reload() -> Bool {
        do throws(TLSError) {
            let read = try Self.read(files)
            guard
                state.withLock({ state in
                    if state.read == read { state.fault = nil }
                    return state.read != read
                })
            else { return false }
            let contexts = try Self.contexts(files, read, requiresForwardSecrecy: requiresForwardSecrecy)
            try requireValid(contexts.expiry)
            let found = Self.defects(of: contexts, files, node, use)
            if let new = found.first(where: { !defects.contains($0) }) { throw TLSError(new.text) }
            state.withLock { $0 = State(contexts: contexts, read: read, defects: found) }
            logger.notice("certificates reloaded", metadata: ["path": "\(files.certificate)"])
            return true
        } catch {
            let isNew = state.withLock { state in
                defer { state.fault = "\(error)" }
                return state.fault != "\(error)"
            }
            if isNew {
                logger.error(
                    "could not reload the certificates; the old ones stay in use",
                    metadata: ["error": "\(error)"]
                )
            }
            return false
        }
    }

    /// Why the current files are unusable, or nil; the previous certificates stay in use until a restart.
    package var fault: String? { state.withLock(\.fault) }

    /// Refuses to replace a valid certificate with one outside its validity period.
    private func requireValid(_ new: CertificateExpiry) throws(TLSError) {
        let now = Int64(time(nil))
        guard !new.isValid(at: now), expiry.isValid(at: now) else { return }
        throw TLSError("the certificate in \(new.path) \(new.ends <= now ? "has expired" : "is not valid yet")")
    }

    /// The reasons why clients or other nodes would refuse the current certificate.
    ///
    /// Problems with its validity period are not included.
    package var defects: [CertificateDefect] { state.withLock(\.defects) }

    /// The advertised hosts that are covered by the current certificate.
    package var coveredHosts: [String] {
        let lacking = defects.compactMap(\.host)
        return use.hosts.filter { !lacking.contains($0) }
    }

    private static func defects(
        of contexts: Contexts,
        _ files: TLSFiles,
        _ node: UInt64?,
        _ use: CertificateUse
    ) -> [CertificateDefect] {
        var found = use.defects(CertificateNames(contexts.certificate), contexts.own, path: files.certificate)
        guard let authority = files.authority else { return found }
        let nodes = nodes(named: contexts.certificate)
        if let node, !nodes.isEmpty, !nodes.contains(node) {
            let names = nodes.map { "\($0)" }.joined(separator: ", ")
            let text = "\(files.certificate) is the certificate of node \(names), but this is node \(node)"
            found.insert(CertificateDefect(text: text, isolatesNode: use.peerHost != nil), at: 0)
        }
        // Invalid dates or purposes would also fail this test handshake, but they are reported separately.
        if use.peerHost != nil, contexts.expiry.isValid(at: Int64(time(nil))), contexts.own.missingUsages.isEmpty,
            !contexts.peers.trustsItself
        {
            let text =
                "the certificate in \(files.certificate) was not issued by a CA in \(authority): append any intermediate"
                + " certificates to it, or add its CA to tls.ca on all nodes"
            found.append(CertificateDefect(text: text, isolatesNode: true))
        }
        return found
    }

    /// The earliest expiry among the loaded certificates.
    package var expiry: CertificateExpiry { state.withLock { $0.contexts.expiry } }

    /// Adds TLS to a client's connection.
    ///
    /// Call this on the channel's event loop, before adding other handlers.
    package func secureClients(_ channel: any Channel) throws {
        try secure(channel, state.withLock { $0.contexts.clients })
    }

    /// Adds TLS to a client's connection, and negotiates HTTP/2.
    ///
    /// Call this on the channel's event loop, before adding other handlers.
    package func secureHTTP2Clients(_ channel: any Channel) throws {
        try secure(channel, state.withLock { $0.contexts.http2Clients })
    }

    /// Adds TLS to a connection of the listener `etcd`; the client needs a certificate if `clientAuthority` is set.
    ///
    /// Call this on the channel's event loop, before adding other handlers.
    package func secureEtcdClients(_ channel: any Channel) throws {
        try secure(channel, state.withLock { $0.contexts.etcdClients })
    }

    /// The common name in a client's verified certificate; call this on the channel's event loop, after the handshake.
    package func certifiedName(_ channel: any Channel) -> String? {
        let handler = try? channel.pipeline.syncOperations.handler(type: SecuredChannel.self)
        return handler?.peerCertificate?.onlyCommonName
    }

    private func secure(_ channel: any Channel, _ context: ContextHandle) throws {
        let handler = SecuredChannel { SecuredStream($0, with: .client, context, of: self) }
        try channel.pipeline.syncOperations.addHandler(handler)
    }

    // MARK: Streams

    /// Adds TLS to a client's stream that is not open yet; call this on its event loop.
    package func secureClient(_ stream: any ByteStream) -> any ByteStream {
        SecuredStream(stream, with: .client, state.withLock { $0.contexts.clients }, of: self)
    }

    /// Adds mutual TLS to an incoming peer's stream that is not open yet; call this on its event loop.
    package func secureAcceptedPeer(_ stream: any ByteStream) -> any ByteStream {
        SecuredStream(stream, with: .acceptedPeer, state.withLock { $0.contexts.peers }, of: self)
    }

    /// Adds mutual TLS to an outgoing peer's stream that is not open yet; call this on its event loop.
    ///
    /// The peer's certificate must cover `host`.
    package func secureDialedPeer(_ stream: any ByteStream, _ host: String) -> any ByteStream {
        SecuredStream(stream, with: .dialedPeer(DialedHost(host)), state.withLock { $0.contexts.peers }, of: self)
    }

    /// Extracts node ids from the peer's certificate, which lists them as DNS names of the form `kv-node-NUMBER`.
    ///
    /// Returns nil if the peer sent no certificate. Call this on the stream's event loop, after the handshake.
    package func certifiedNodes(_ stream: any ByteStream) -> [UInt64]? {
        (stream as? SecuredStream)?.peerCertificate.map(Self.nodes)
    }

    private static func nodes(named certificate: NIOSSLCertificate) -> [UInt64] {
        certificate._subjectAlternativeNames().compactMap { name in
            guard name.nameType == .dnsName else { return nil }
            let text = name.contents.withUnsafeBufferPointer { String(decoding: $0, as: UTF8.self) }
            guard text.hasPrefix(nodeNamePrefix) else { return nil }
            return UInt64(text.dropFirst(nodeNamePrefix.count))
        }
    }

    private static let nodeNamePrefix = "kv-node-"

    // MARK: Handshakes

    func report(_ failure: HandshakeFailure, from client: SocketAddress?, to listener: SocketAddress?) {
        let text = "a TLS handshake failed on port \(listener?.port ?? 0): \(failure.cause)"
        notices.log(text, from: client, error: failure.code)
    }

    func warnOfOldCipher(from client: SocketAddress?, to listener: SocketAddress?) {
        let text =
            "a client on port \(listener?.port ?? 0) uses a cipher without forward secrecy, so a stolen key would reveal"
            + " its recorded traffic; enable ECDHE in the client, and then set tls.require_forward_secrecy"
        notices.log(text, from: client, level: .warning)
    }

    /// Why a connection to or from another node failed, in words for an operator.
    ///
    /// `other` is nil if the handshake failed before the peer's certificate arrived.
    func explain(_ error: SessionError, other: NIOSSLCertificate?) -> TLSError {
        let own = state.withLock(\.contexts.own)
        return TLSError(
            CertificateFacts.explain(error, own: own, other: other.map { CertificateFacts($0) }, at: Int64(time(nil)))
        )
    }

    // MARK: Files

    private static func read(_ files: TLSFiles) throws(TLSError) -> [[UInt8]] {
        var contents: [[UInt8]] = []
        let named = [
            ("tls.certificate", files.certificate), ("tls.key", files.key), ("tls.ca", files.authority),
            ("etcd.client_ca", files.clientAuthority),
        ]
        for case (let name, let path?) in named {
            do throws(TLSError) {
                contents.append(try readFile(path))
            } catch {
                let hint = path.hasPrefix("/") ? "" : " (relative to kvnode's working directory)"
                throw TLSError(
                    "\(name): \(error)\(hint); 'kvctl init' and scripts/certificates create certificates"
                )
            }
        }
        return contents
    }

    private static func contexts(
        _ files: TLSFiles,
        _ read: [[UInt8]],
        requiresForwardSecrecy: Bool
    ) throws(TLSError) -> Contexts {
        let chain = try certificates(read[0], files.certificate)
        guard let own = expiry(of: chain.prefix(1) + chain.dropFirst().withoutRenewed, files.certificate) else {
            throw TLSError("\(files.certificate) holds no certificate")
        }
        do {
            _ = try NIOSSLPrivateKey(bytes: read[1], format: .pem)
        } catch {
            throw TLSError("\(files.key) holds no private key: \(error)")
        }
        let roots = try files.authority.map { path throws(TLSError) in try certificates(read[2], path) } ?? []
        var expiries = [own, files.authority.flatMap { expiry(of: roots.withoutRenewed, $0) }]
        if let path = files.clientAuthority, let text = read.last {
            let clientRoots = try certificates(text, path)
            if clientRoots.contains(where: { $0.belongs(toAnyOf: roots) }) {
                throw TLSError(
                    "etcd.client_ca: \(path) has a CA that tls.ca trusts too, so its clients could act as nodes; "
                        + "create a separate CA for clients"
                )
            }
            expiries.append(expiry(of: clientRoots.withoutRenewed, path))
        }
        func context(_ offer: ContextHandle.Offer, trusting authorities: [UInt8]?) throws(TLSError) -> ContextHandle {
            let made = ContextHandle(
                chain: read[0],
                key: read[1],
                authorities: authorities,
                offer: offer,
                requiresForwardSecrecy: requiresForwardSecrecy
            )
            if let made { return made }
            throw TLSError(
                "\(files.certificate) and \(files.key) do not match, or the key is not RSA, ECDSA or Ed25519"
            )
        }
        return Contexts(
            clients: try context(.nothing, trusting: nil),
            http2Clients: try context(.http2, trusting: nil),
            // The JSON gateway speaks only HTTP/1.1. Its clients may offer both protocols, whereas gRPC clients offer
            // only HTTP/2.
            etcdClients: try context(.http1OrHTTP2, trusting: files.clientAuthority == nil ? nil : read.last),
            peers: try context(.nothing, trusting: files.authority == nil ? [] : read[2]),
            expiry: expiries.compactMap { $0 }.min { $0.ends < $1.ends } ?? own,
            own: CertificateFacts(chain[0]),
            certificate: chain[0]
        )
    }

    private static func certificates(_ text: [UInt8], _ path: String) throws(TLSError) -> [NIOSSLCertificate] {
        do {
            let found = try NIOSSLCertificate.fromPEMBytes(text)
            if !found.isEmpty { return found }
        } catch {
            throw TLSError("\(path) holds no certificate: \(error)")
        }
        throw TLSError("\(path) holds no certificate")
    }

    /// The earliest expiry; nil if there are no certificates.
    private static func expiry(of certificates: [NIOSSLCertificate], _ path: String) -> CertificateExpiry? {
        certificates.min { $0.notValidAfter < $1.notValidAfter }.map {
            CertificateExpiry(path: path, begins: Int64($0.notValidBefore), ends: Int64($0.notValidAfter))
        }
    }
}
