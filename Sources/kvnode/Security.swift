import KVAccess
import KVBase
import KVConfiguration
import KVNode
import KVPosix
import KVService
import KVTLS
import Logging
import NIOCore
import ServiceLifecycle

/// Owns the TLS certificates and the authenticator.
struct Security: Service {
    /// Nil if no listener uses TLS.
    let contexts: TLSContexts?
    let authenticator: Authenticator
    private let configuration: NodeConfiguration
    private let node: Node
    private let pool: ThreadWorkerPool
    private let log: Logger
    private let clock: PosixClock

    /// Reads the certificates; nil if no listener uses TLS.
    /// - Throws: `TLSError` if a file is unusable.
    static func contexts(_ configuration: NodeConfiguration, _ log: Logger) throws -> TLSContexts? {
        let tls = configuration.tls
        guard tls.isOn, let certificate = tls.certificate, let key = tls.key else { return nil }
        let listeners = [
            tls.isOnRESP ? configuration.resp : nil, tls.isOnRESP ? configuration.respCluster.listener : nil,
            tls.isOnRESP ? configuration.respSentinel.listener : nil,
            tls.isOnHTTP ? configuration.http : nil, tls.isOnGRPC ? configuration.grpc : nil,
            tls.isOnEtcd ? configuration.etcd.address.listener : nil,
        ]
        let contexts = try TLSContexts(
            TLSFiles(
                certificate: certificate,
                key: key,
                authority: tls.authority,
                clientAuthority: configuration.etcd.clientAuthority
            ),
            node: configuration.node.id.rawValue,
            use: CertificateUse(
                clientHosts: listeners.compactMap { $0?.advertised.host },
                peerHost: tls.isOnPeer ? configuration.peer.advertised.host : nil
            ),
            requiresForwardSecrecy: tls.requiresForwardSecrecy,
            logger: log
        )
        for defect in contexts.defects {
            log.warning("others may refuse this node's certificate", metadata: ["reason": "\(defect.text)"])
        }
        return contexts
    }

    /// - Throws: `FileError` or `StartError` if an administrator's credentials file is unusable.
    init(
        _ configuration: NodeConfiguration,
        _ contexts: TLSContexts?,
        _ node: Node,
        _ clock: PosixClock,
        _ log: Logger
    ) throws {
        self.configuration = configuration
        self.node = node
        self.log = log
        self.clock = clock
        // Hash one password at a time, because each hash needs 16 MiB of memory and a whole CPU core.
        let pool = ThreadWorkerPool(name: "auth", count: 1, niceness: 5)
        self.pool = pool
        var random = SystemRandomNumberGenerator()
        authenticator = Authenticator(
            node.access,
            hasher: CryptPasswordHasher(),
            key: (0..<32).map { _ in UInt8.random(in: 0...255, using: &random) },
            now: { clock.monotonicNanoseconds },
            pool: { pool.submit($0) }
        )
        self.contexts = contexts
        if let fault = Self.credentialFaults(configuration.authentication).first { throw StartError(fault) }
    }

    /// Checks the credential and certificate files named in the configuration.
    ///
    /// `faults` lists the problems that would keep the node from starting on this host.
    static func checkFiles(_ configuration: NodeConfiguration) -> (faults: [String], defects: [CertificateDefect]) {
        let faults = credentialFaults(configuration.authentication)
        do {
            let loaded = try contexts(configuration, Logger(label: "check") { _ in SwiftLogNoOpLogHandler() })
            return (faults, loaded?.defects ?? [])
        } catch {
            return (faults + ["\(error)"], [])
        }
    }

    private static func credentialFaults(_ settings: NodeConfiguration.Authentication) -> [String] {
        let files = [("auth.bootstrap_file", settings.bootstrapFile), ("auth.recovery_file", settings.recoveryFile)]
        return files.compactMap { setting, path in
            guard let path else { return nil }
            do { _ = try credentials(path) } catch {
                return
                    "\(setting): \(error); the file's first line must be name:password, and only this node's user should be able to read it"
            }
            return nil
        }
    }

    /// Creates the administrator account once the cluster has a leader.
    ///
    /// The credentials come from the recovery file if one is configured, and otherwise from the bootstrap file.
    func start() {
        let settings = configuration.authentication
        if let path = settings.recoveryFile {
            make(path, isRecovery: true)
            log.warning("auth.recovery_file is set: remove it as soon as you can log in", metadata: ["path": "\(path)"])
        } else if let path = settings.bootstrapFile {
            make(path, isRecovery: false)
        }
    }

    private func make(_ path: String, isRecovery: Bool) {
        do {
            let (name, password) = try Self.credentials(path)
            authenticator.hash(password) { [node, log] result in
                switch result {
                case .success(let hash): node.makeAdministrator(name, hash: hash, isRecovery: isRecovery)
                case .failure(let error):
                    log.error("cannot create the administrator", metadata: ["error": "\(error.message)"])
                }
            }
        } catch {
            log.error("cannot create the administrator", metadata: ["error": "\(error)"])
        }
    }

    /// The name and the password in a file: `name:password` on its first line.
    private static func credentials(_ path: String) throws -> (name: String, password: [UInt8]) {
        let line = Array(try firstLine(of: path).utf8)
        guard let colon = line.firstIndex(of: UInt8(ascii: ":")) else {
            throw StartError("\(path) does not begin with name:password")
        }
        let name = String(decoding: line[..<colon], as: UTF8.self)
        let password = [UInt8](line[(colon + 1)...])
        if let fault = AccessLimits.fault(ofName: name) ?? AccessLimits.fault(ofPassword: password) {
            throw StartError("\(path): \(fault)")
        }
        return (name, password)
    }

    /// Checks the certificate files periodically until the node stops.
    func run() async throws {
        guard let contexts else {
            try? await gracefulShutdown()
            return
        }
        let interval = configuration.tls.reloadInterval
        let pool = pool
        await cancelWhenGracefulShutdown {
            while !Task.isCancelled {
                pool.submit { [self] in renew(contexts) }
                // The sleep is cancelled only when the node stops.
                try? await Task.sleep(for: interval)
            }
        }
    }

    /// Loads renewed certificates, and updates their alarms.
    private func renew(_ contexts: TLSContexts) {
        contexts.reload()
        CertifiedHosts(configuration).record(contexts.coveredHosts)
        let now = Int64(clock.wallMilliseconds / 1_000)
        node.setHostAlarm(.certificateExpiring, contexts.expiry.warning(at: now))
        let refusal = contexts.fault.map {
            "\($0). The previous certificates stay in use only until the next start: install suitable files"
        }
        node.setHostAlarm(.certificateRefused, refusal ?? contexts.defects.first(where: \.isolatesNode)?.text)
    }

    /// Checks the certificate files immediately.
    func renewNow() {
        if let contexts { pool.submit { [self] in renew(contexts) } }
    }
}
