import KVAccess
import KVBase
import KVListening
import KVRequests
import KVService
import NIOCore
import Synchronization

/// Checks passwords, and closes connections that do not authenticate in time.
struct Login: SessionPart {
    struct State {
        fileprivate var isAuthenticating = false
        /// Closes the session unless the client authenticates in time.
        fileprivate var timer: ConnectionTimer?
    }

    let session: RedisSession
    private var state: State {
        get { session.loginState }
        nonmutating _modify { yield &session.loginState }
    }

    private static let wrongPassword = "WRONGPASS invalid username-password pair or user is disabled."

    /// Whether a password is being checked; later commands wait for the result.
    var isAuthenticating: Bool { state.isAuthenticating }

    private func timerFired() {
        state.timer = nil
        // A client whose password is being checked gets more time.
        if state.isAuthenticating { startTimeout() } else if service.isLocked { session.closeNow() }
    }

    /// Starts the timer that closes an unauthenticated connection, unless the timer is already running.
    func startTimeout() {
        guard state.timer == nil, !session.isClosed, service.isLocked else { return }
        let timeout = TimeAmount.nanoseconds(Int64(shared.settings.authenticationTimeout / .nanoseconds(1)))
        state.timer = ConnectionTimer(on: loop.eventLoop, in: timeout) { timerFired() }
    }

    /// Cancels the timer, which would otherwise keep a closed session alive.
    func stopTimeout() { state.timer.take()?.cancel() }

    /// Checks a password; the client's next commands wait for the result.
    ///
    /// On success, `answer` is called on the event loop after the user has been set.
    func prove(
        _ name: String,
        _ password: [UInt8],
        _ answer: @escaping @Sendable (inout ByteBuffer, Bool) -> Void
    ) throws(RESPError) {
        guard let authenticator = shared.authenticator else { throw .own(Self.wrongPassword) }

        state.isAuthenticating = true
        let sequence = session.pipeline.expectCustom()
        authenticator.prove(name, password: password, from: info.remoteHost) { result in
            if case .failure = result {
                shared.logger.notice(
                    "authentication failed",
                    metadata: .keys([
                        .client: "\(info.id)", .address: info.remoteHost, .user: authenticator.knownName(name),
                    ])
                )
            }
            // Finish the login in a later task, because the current command must first be removed from the input
            // buffer.
            loop.eventLoop.execute {
                if case .failure = result {
                    session.auditor.noteDenial(.auth, of: 0, user: authenticator.knownName(name))
                }
                settle(result, sequence, answer)
            }
        }
    }

    /// Completes a login; nil makes the client the `default` user of a node that requires no login.
    func become(_ principal: Principal?) {
        session.authorization.begin(as: principal)
        session.subscriber.notePermissions()
        stopTimeout()
        info.names.withLock { $0.user = principal?.name ?? AccessUser.defaultName }
    }

    private func settle(
        _ result: Result<Principal, ServiceError>,
        _ sequence: UInt64,
        _ answer: @escaping @Sendable (inout ByteBuffer, Bool) -> Void
    ) {
        state.isAuthenticating = false
        switch result {
        case .success(let principal):
            become(principal)
            session.replies.finish(sequence, .ok, answer)
        case .failure(let error):
            let line = error.code == .unauthenticated ? Self.wrongPassword : error.respLine
            session.replies.finish(sequence, .failed) { output, _ in output.writeError(line) }
        }
    }
}
