import Glibc
package import Logging
package import NIOCore
import NIOSSL
import Synchronization

/// The node's certificates in use: puts TLS on connections, and takes over renewed files without a restart.
///
/// 1. The files are read whole when this is made, and again where `reload` finds that one of them changed. Contexts are made of
///    what was read; one that cannot be made (a half-written file, a key of another certificate) changes nothing and is logged.
/// 2. A connection uses the context that was newest when it began.
/// 3. Clients are served by the certificate alone. Peers must prove themselves in both directions by certificates of the
///    authority that the node is given for this purpose.
///
/// TLS 1.2 and 1.3; renegotiation does not exist (BoringSSL refuses it).
///
/// Any thread.
package final class TLSContexts: Sendable {
    private struct Contexts {
        var clients: NIOSSLContext
        /// For those that speak HTTP/2, which they agree on in the handshake.
        var http2Clients: NIOSSLContext
        var peersAccepting: NIOSSLContext?
        var peersDialing: NIOSSLContext?
        var expiry: CertificateExpiry
        /// The certificate that this node shows.
        var own: CertificateFacts
        var certificate: NIOSSLCertificate
    }

    private struct State {
        var contexts: Contexts
        var read: [[UInt8]]
        var defects: [CertificateDefect]
        /// Why the files that are there now cannot be used; the contexts are of those before.
        var fault: String?
    }

    private let files: TLSFiles
    private let node: UInt64?
    private let use: CertificateUse
    private let state: Mutex<State>
    private let logger: Logger
    /// How long a handshake may take.
    private let handshakeTimeout: TimeAmount

    /// Reads the files.
    ///
    /// `node` is this node's number. A renewed certificate is refused if it suits `node` or `use` less than the present one.
    /// - Throws: `TLSError` where one of them cannot be used.
    package init(
        _ files: TLSFiles,
        node: UInt64? = nil,
        use: CertificateUse = CertificateUse(),
        handshakeTimeout: TimeAmount = .seconds(10),
        logger: Logger
    ) throws(TLSError) {
        self.files = files
        self.node = node
        self.use = use
        self.logger = logger
        self.handshakeTimeout = handshakeTimeout
        let read = try Self.read(files)
        let contexts = try Self.contexts(files, read)
        state = Mutex(State(contexts: contexts, read: read, defects: Self.defects(of: contexts, files, node, use)))
    }

    /// Takes over files that changed; whether there were any.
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
            let contexts = try Self.contexts(files, read)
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

    /// Why the files that are there now cannot be used, where they cannot: those that were read before serve until the node is started again.
    package var fault: String? { state.withLock(\.fault) }

    /// One that nobody believes now is no better than one that is still good.
    private func requireValid(_ new: CertificateExpiry) throws(TLSError) {
        let now = Int64(time(nil))
        guard !new.isValid(at: now), expiry.isValid(at: now) else { return }
        throw TLSError("the certificate in \(new.path) \(new.ends <= now ? "has expired" : "is not valid yet")")
    }

    /// Why clients or other nodes would refuse the certificate in use, apart from its dates.
    package var defects: [CertificateDefect] { state.withLock(\.defects) }

    /// The advertised hosts that the certificate in use names.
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
        // Wrong dates and purposes also fail a handshake, and have better messages.
        if use.peerHost != nil, contexts.expiry.isValid(at: Int64(time(nil))), contexts.own.missingUsages.isEmpty,
            contexts.peersAccepting?.trustsItself == false
        {
            let text =
                "the certificate in \(files.certificate) was not issued by a CA in \(authority): append any intermediate"
                + " certificates to it, or add its CA to tls.ca on all nodes"
            found.append(CertificateDefect(text: text, isolatesNode: true))
        }
        return found
    }

    /// Which of the certificates in use ends first.
    package var expiry: CertificateExpiry { state.withLock { $0.contexts.expiry } }

    /// Has clients of a listener speak TLS.
    ///
    /// On the channel's event loop, before any other handler is added.
    package func secureClients(_ channel: any Channel) throws {
        let context = state.withLock { $0.contexts.clients }
        try accept(NIOSSLServerHandler(context: context), on: channel)
    }

    /// Has clients of a listener speak TLS, and HTTP/2 inside.
    ///
    /// On the channel's event loop, before any other handler is added.
    package func secureHTTP2Clients(_ channel: any Channel) throws {
        let context = state.withLock { $0.contexts.http2Clients }
        try accept(NIOSSLServerHandler(context: context), on: channel)
    }

    /// Has a node that connects prove itself.
    ///
    /// On the channel's event loop, before any other handler is added.
    package func secureAcceptedPeer(_ channel: any Channel) throws {
        guard let context = state.withLock({ $0.contexts.peersAccepting }) else {
            throw TLSError("TLS between peers requires tls.ca")
        }
        try accept(NIOSSLServerHandler(context: context), on: channel, isPeer: true)
    }

    /// Proves this node to one that it dials, and has that one prove itself under the name or address that was dialled.
    ///
    /// On the channel's event loop, before any other handler is added.
    package func secureDialedPeer(_ channel: any Channel, _ host: String) throws {
        guard let context = state.withLock({ $0.contexts.peersDialing }) else {
            throw TLSError("TLS between peers requires tls.ca")
        }
        // An address has no place in the server's name; it is compared with the certificate's addresses then.
        let isAddress = (try? SocketAddress(ipAddress: host, port: 0)) != nil
        // RFC 6066, 3: the name goes without the dot that a full host name may end with.
        let name = host.hasSuffix(".") ? String(host.dropLast()) : host
        let operations = channel.pipeline.syncOperations
        try operations.addHandler(NIOSSLClientHandler(context: context, serverHostname: isAddress ? nil : name))
        try operations.addHandler(HandshakeWatch(handshakeTimeout, explain: { [self] in explain($0, $1) }))
    }

    /// The numbers of the nodes for which the other end's certificate was issued: those of its DNS names `kv-node-NUMBER`.
    ///
    /// On the channel's event loop, after the handshake; nil where the other end has shown no certificate.
    package func certifiedNodes(_ channel: any Channel) -> [UInt64]? {
        // Without TLS on the channel there is none.
        guard let certificate = try? channel.pipeline.syncOperations.nioSSL_peerCertificate() else { return nil }
        return Self.nodes(named: certificate)
    }

    private static func nodes(named certificate: NIOSSLCertificate) -> [UInt64] {
        certificate._subjectAlternativeNames().compactMap { name in
            guard name.nameType == .dnsName else { return nil }
            let text = name.contents.withUnsafeBufferPointer { String(decoding: $0, as: UTF8.self) }
            guard text.hasPrefix(nodeNamePrefix) else { return nil }
            return UInt64(text.dropFirst(nodeNamePrefix.count))
        }
    }

    /// How a certificate's DNS name for a node begins.
    private static let nodeNamePrefix = "kv-node-"

    private func accept(_ handler: NIOSSLServerHandler, on channel: any Channel, isPeer: Bool = false) throws {
        let firstBytes = FirstBytes(answers: !isPeer)
        var explain: ((any Error, any Channel) -> any Error)?
        if isPeer { explain = { [self] in self.explain($0, $1) } }
        let watch = HandshakeWatch(handshakeTimeout, firstBytes, explain: explain)
        try channel.pipeline.syncOperations.addHandlers([firstBytes, handler, watch])
    }

    /// Why a connection to or from another node failed, in words for an operator.
    private func explain(_ error: any Error, _ channel: any Channel) -> any Error {
        guard error is NIOSSLError || error is BoringSSLError else { return error }
        // Where the handshake ended before a certificate came there is none.
        let other = try? channel.pipeline.syncOperations.nioSSL_peerCertificate()
        let own = state.withLock(\.contexts.own)
        return TLSError(
            CertificateFacts.explain(error, own: own, other: other.map { CertificateFacts($0) }, at: Int64(time(nil)))
        )
    }

    // MARK: Files

    private static func read(_ files: TLSFiles) throws(TLSError) -> [[UInt8]] {
        var contents: [[UInt8]] = []
        let named = [("certificate", files.certificate), ("key", files.key), ("ca", files.authority)]
        for case (let name, let path?) in named {
            do throws(TLSError) {
                contents.append(try readFile(path))
            } catch {
                let hint = path.hasPrefix("/") ? "" : " (relative to kvnode's working directory)"
                throw TLSError("tls.\(name): \(error)\(hint); you can create certificates with scripts/certificates")
            }
        }
        return contents
    }

    private static func contexts(_ files: TLSFiles, _ read: [[UInt8]]) throws(TLSError) -> Contexts {
        let (chain, key): ([NIOSSLCertificate], NIOSSLPrivateKey)
        do {
            chain = try NIOSSLCertificate.fromPEMBytes(read[0])
        } catch {
            throw TLSError("\(files.certificate) holds no certificate: \(error)")
        }
        guard let own = expiry(of: chain, files.certificate) else {
            throw TLSError("\(files.certificate) holds no certificate")
        }
        do {
            key = try NIOSSLPrivateKey(bytes: read[1], format: .pem)
        } catch {
            throw TLSError("\(files.key) holds no private key: \(error)")
        }
        let clients = TLSConfiguration.makeServerConfiguration(
            certificateChain: chain.map { .certificate($0) },
            privateKey: .privateKey(key)
        )
        var http2Clients = clients
        http2Clients.applicationProtocols = ["h2"]
        var contexts = Contexts(
            clients: try context(clients, files),
            http2Clients: try context(http2Clients, files),
            expiry: own,
            own: CertificateFacts(chain[0]),
            certificate: chain[0]
        )
        guard let path = files.authority, read.count > 2 else { return contexts }
        let roots: [NIOSSLCertificate]
        do {
            roots = try NIOSSLCertificate.fromPEMBytes(read[2])
        } catch {
            throw TLSError("\(path) holds no certificate: \(error)")
        }
        guard let authority = expiry(of: roots, path) else { throw TLSError("\(path) holds no certificate") }
        if authority.ends < own.ends { contexts.expiry = authority }
        var accepting = clients
        accepting.trustRoots = .certificates(roots)
        accepting.certificateVerification = .noHostnameVerification
        contexts.peersAccepting = try context(accepting, files)
        var dialing = TLSConfiguration.makeClientConfiguration()
        dialing.certificateChain = clients.certificateChain
        dialing.privateKey = .privateKey(key)
        dialing.trustRoots = .certificates(roots)
        dialing.certificateVerification = .fullVerification
        dialing.minimumTLSVersion = .tlsv12
        contexts.peersDialing = try context(dialing, files)
        return contexts
    }

    /// The end of the one that ends first; nil where there is none.
    private static func expiry(of certificates: [NIOSSLCertificate], _ path: String) -> CertificateExpiry? {
        certificates.min { $0.notValidAfter < $1.notValidAfter }.map {
            CertificateExpiry(path: path, begins: Int64($0.notValidBefore), ends: Int64($0.notValidAfter))
        }
    }

    private static func context(_ given: TLSConfiguration, _ files: TLSFiles) throws(TLSError) -> NIOSSLContext {
        var configuration = given
        configuration.minimumTLSVersion = .tlsv12
        do {
            return try NIOSSLContext(configuration: configuration)
        } catch {
            throw TLSError("\(files.certificate) and \(files.key) do not match: \(error)")
        }
    }
}
