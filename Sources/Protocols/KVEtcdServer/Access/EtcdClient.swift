import KVAccess
import KVRequests
import KVService
import KVTelemetry
import Logging
import NIOCore

/// The client at the other end of a connection; use it only on the connection's event loop.
final class EtcdClient {
    let server: EtcdServer
    let loop: any EventLoop
    /// The client's IP address, by which failed logins are rate-limited.
    let host: String
    /// The caller for calls without a token: the user that the client's certificate names, or else the anonymous user.
    let withoutToken: Caller
    /// The last verified token, cached so that later calls need not check its signature again.
    private var lastLogin: (token: String, lifetime: TokenLifetimes.Token, caller: Caller)?
    private var hasLoggedDenial = false

    init(_ channel: any Channel, _ server: EtcdServer) {
        (self.server, loop, host) = (server, channel.eventLoop, channel.remoteAddress?.ipAddress ?? "")
        withoutToken = Caller(server.settings.certifiedName(channel).map { .certificate($0) } ?? .nothing, server)
    }

    /// Accepts a token from `Authenticate` or from `kvctl user token`.
    ///
    /// If the token has expired but its user is still valid, the returned caller has no rights.
    func caller(with token: String) throws -> Caller {
        let control = server.authenticator.control
        guard control.isChecking, !token.isEmpty else { return withoutToken }
        // A proxy may send the calls of several users through one connection.
        if let lastLogin, isEqualInConstantTime(Array(lastLogin.token.utf8), Array(token.utf8)),
            lastLogin.caller.session.principal != nil, server.tokens.lifetimes.use(lastLogin.lifetime)
        {
            return lastLogin.caller
        }
        let text = String(token.trimmingPrefix("Bearer "))
        let login =
            server.tokens.verify(text, passwords: control.loginPasswords)
            ?? server.authenticator.proven("Bearer \(text)").map { LoginTokens.Login(user: $0) }
        guard let login, control.renewed(login.user) != nil else { throw EtcdError.invalidToken }
        guard server.tokens.lifetimes.use(login.lifetime) else { return Caller(.expiredToken, server) }
        let caller = Caller(.token(login), server)
        lastLogin = (token, login.lifetime, caller)
        return caller
    }

    /// Logs an explanation for the connection's first denied call.
    ///
    /// The error itself has etcd's exact text, because clients compare it.
    func noteDenial(of caller: Caller, _ method: EtcdMethod) {
        guard !exchange(&hasLoggedDenial, with: true) else { return }
        let right =
            method.name == "Snapshot"
            ? "be an administrator or have the right to back up"
            : "have a grant for 'etcd:\(server.settings.access.keyspace):' followed by the key"
        server.logger.notice(
            "an etcd call was denied: the user must exist, and \(right)",
            metadata: .keys([.address: host, .user: caller.name])
        )
    }
}

/// The user of a call, whose permissions can change while the call lasts; use it only on the connection's event loop.
final class Caller {
    enum Proof {
        case nothing
        case certificate(String)
        case token(LoginTokens.Login)
        case expiredToken
    }

    let session: ClientSession
    private let proof: Proof
    private let control: AccessControl
    private let access: KeyspaceAccess
    private let missingGrants: MissingGrants
    private let scope: [UInt8]
    private var generation: UInt64 = 0

    init(_ proof: Proof, _ server: EtcdServer) {
        (self.proof, control) = (proof, server.authenticator.control)
        (access, missingGrants) = (server.settings.access, server.missingGrants)
        (session, scope) = (ClientSession(server.service, control), access.scope)
        if case .token(let login) = proof { session.begin(as: login.user, with: login.password) }
    }

    /// Keeps the caller's token from expiring; nil if the caller has none.
    func holdToken(in lifetimes: TokenLifetimes) -> TokenLifetimes.Hold? {
        if case .token(let login) = proof { TokenLifetimes.Hold(login.lifetime, lifetimes) } else { nil }
    }

    var hasExpiredToken: Bool { if case .expiredToken = proof { true } else { false } }

    var name: String { if case .certificate(let name) = proof { name } else { session.principal?.name ?? "" } }

    /// Returns the user's rights if they pass a test; nil if the user may do everything.
    /// - Throws: if they fail it, or the caller must log in.
    @discardableResult
    func require(_ isAllowed: (KeyRights) throws -> Bool) throws -> KeyRights? {
        guard let rights = try restriction() else { return nil }
        guard try !isAllowed(rights) else { return rights }
        guard case .limited(let user) = session.standing, try isAllowed(KeyRights(principal: user, scope: scope)) else {
            throw EtcdError.denied
        }
        throw missingGrants.deny(user.name, lacking: access.missingGrant(of: user))
    }

    /// The user's current rights; nil if the user may do everything.
    /// - Throws: if the caller must log in.
    func restriction() throws -> KeyRights? {
        guard control.isChecking else { return nil }
        // A certificate stays valid if its user is created later, or gets a new password.
        if case .certificate(let name) = proof, generation != control.generation {
            generation = control.generation
            session.begin(as: control.principal(name))
        }
        switch (session.standing, proof) {
        case (_, .expiredToken), (.locked, .token): throw EtcdError.invalidToken
        case (.free, _): return nil
        case (.limited(let principal), _): return KeyRights(principal: access.rights(of: principal), scope: scope)
        case (.locked, .nothing): throw EtcdError.userEmpty
        case (.locked, .certificate) where control.hasUsers: throw EtcdError.denied
        case (.locked, .certificate): throw EtcdError(.unavailable, "kv: this node knows no users yet; try again")
        }
    }
}
