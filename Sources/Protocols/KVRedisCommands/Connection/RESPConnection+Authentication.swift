import KVBase
import KVRequests
import KVService
import KVTelemetry
import Logging
import NIOCore

// Checks passwords, and limits what a client may do before it has authenticated.

extension RESPConnection {
    private static let noAuthentication = "NOAUTH Authentication required."
    private static let wrongPassword = "WRONGPASS invalid username-password pair or user is disabled."

    /// The error if the client's user may not run the command, or nil.
    func refusal(of entry: CommandTable.Entry) -> String? {
        guard let control = shared.authenticator?.control, control.isRequired else { return nil }
        if service.isLocked {
            // This also covers a user who was removed after logging in.
            limitStranger()
            return entry.flags.contains(.open) ? nil : Self.noAuthentication
        }
        guard entry.flags.contains(.admin), !service.isAdministrator else { return nil }
        return "NOPERM only administrators may run this command"
    }

    /// Writes an audit line if an administrative command changes something.
    func audit(_ command: Command, _ arguments: Arguments) {
        let isChange =
            command.flags.contains(.write)
            || (arguments.count > 1 && command.subcommand(arguments[1])?.isAudited == true)
        guard isChange else { return }
        audit(arguments)
    }

    /// Writes an audit line with a command's first two words as the action, and the other words as the subject.
    func audit(_ arguments: Arguments) {
        var words = (0..<min(32, arguments.count)).map { arguments.shown($0, bytesMax: 128) }
        if arguments.matches(0, "CONFIG") {
            // A setting that only Redis has, such as requirepass, may carry a secret.
            let known = Set(configuration.map(\.0))
            for index in stride(from: 3, to: words.count, by: 2) where !known.contains(words[index - 1].lowercased()) {
                words[index] = "(hidden)"
            }
        }
        let subject =
            arguments.matches(0, "FLUSHDB") ? "database \(database.number)" : words.dropFirst(2).joined(separator: " ")
        audit(action: words.prefix(2).joined(separator: " "), subject: subject)
    }

    func audit(action: String, subject: String = "") {
        var metadata = Logger.Metadata.keys([.user: service.name, .action: String(action.prefix(64)), .address: host])
        if !subject.isEmpty { metadata[LogKey.subject.rawValue] = "\(subject.prefix(512))" }
        shared.logger.audit(metadata)
    }

    /// Starts the timer that closes an unauthenticated connection, unless the timer is already running.
    func limitStranger() {
        guard strangerLimit == nil, let control = shared.authenticator?.control, control.isRequired, service.isLocked
        else { return }
        let timeout = TimeAmount.nanoseconds(Int64(shared.settings.authenticationTimeout / .nanoseconds(1)))
        strangerLimit = loop.eventLoop.assumeIsolated().scheduleTask(in: timeout) { [weak self] in
            guard let self else { return }
            strangerLimit = nil
            // A client whose password is being checked gets more time.
            if isAuthenticating { limitStranger() } else if service.isLocked { closeNow() }
        }
    }

    /// Checks a password; the client's next commands wait for the result.
    ///
    /// On success, `answer` is called on the event loop after the user has been set.
    func prove(
        _ name: String,
        _ password: [UInt8],
        _ answer: @escaping @Sendable (inout ByteBuffer, Bool) -> Void
    ) throws(RESPError) {
        guard let authenticator = shared.authenticator else { throw .line(Self.wrongPassword) }
        guard capture == nil else { throw .line("ERR AUTH is not allowed inside MULTI") }
        isAuthenticating = true
        let sequence = expectCustom()
        authenticator.prove(name, password: password, from: host) { [self] result in
            if case .failure = result {
                shared.logger.notice(
                    "authentication failed",
                    metadata: .keys([.client: "\(info.id)", .address: host, .user: authenticator.knownName(name)])
                )
            }
            // Deferred, because the command must first be consumed from the input.
            loop.eventLoop.execute { [self] in
                if case .failure = result { noteDenial(.auth, of: 0, user: authenticator.knownName(name)) }
                settle(result, sequence, answer)
            }
        }
    }

    private func settle(
        _ result: Result<Principal, ServiceError>,
        _ sequence: UInt64,
        _ answer: @escaping @Sendable (inout ByteBuffer, Bool) -> Void
    ) {
        isAuthenticating = false
        switch result {
        case .success(let principal):
            service.begin(as: principal)
            listening?.readablePrefixes = service.readablePrefixes
            strangerLimit?.cancel()
            strangerLimit = nil
            info.names.withLock { $0.user = principal.name }
            finish(sequence, .ok, answer)
        case .failure(let error):
            let line = error.code == .unauthenticated ? Self.wrongPassword : error.respLine
            finish(sequence, .failed) { output, _ in output.writeError(line) }
        }
    }

    /// The client's address without its port; failed logins are counted by this address.
    private var host: String {
        info.remoteAddress.lastIndex(of: ":").map { String(info.remoteAddress[..<$0]) } ?? info.remoteAddress
    }
}
