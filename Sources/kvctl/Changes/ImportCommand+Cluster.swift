import ArgumentParser
import KVClient

/// The options of `kvctl import` for importing from another cluster, which also apply to Redis.
struct ClusterSource: ParsableArguments {
    static let scheme = "kv://"

    @Flag(help: "Delete the keys that the source does not have.") var deleteOthers = false
    @Option(help: ArgumentHelp("Log in to the source as this user.", valueName: "name")) var fromUser: String?
    @Option(help: ArgumentHelp("Read the source's password or token, as --password-file does.", valueName: "file"))
    var fromPasswordFile: String?
    @Flag(help: "Use TLS for the source, and trust the system's CA certificates.") var fromTls = false
    @Option(
        help: ArgumentHelp("Use TLS for the source, and trust the CA certificates in this file.", valueName: "file")
    )
    var fromCa: String?

    func validate(from address: String?) throws {
        guard let address else {
            guard deleteOthers || fromUser != nil || fromPasswordFile != nil || fromTls || fromCa != nil else { return }
            throw ValidationError("--delete-others and the options --from-… need --from")
        }
        guard address.hasPrefix(Self.scheme) else { return }
        guard fromUser == nil || fromPasswordFile != nil else {
            throw ValidationError("--from-user needs --from-password-file")
        }
        _ = try Self.endpoints(address)
    }

    /// The HTTP addresses in `kv://HOST:PORT,…`.
    static func endpoints(_ address: String) throws -> [Endpoint] {
        // Do not quote the address in the error, because it may contain a password.
        guard !address.contains("@") else {
            throw ValidationError("--from kv:// takes no login; pass --from-user and --from-password-file")
        }
        return try Session.parse(String(address.dropFirst(scheme.count))).map { Session.impliedHTTP(of: $0) ?? $0 }
    }

    /// Creates a client for the source cluster, with the timeouts of `base` but never its credentials.
    func client(_ address: String, like base: KVClient.Configuration) async throws -> KVClient {
        var security = try SecurityOptions.parse([])
        (security.user, security.passwordFile, security.tls, security.ca) = (
            fromUser, fromPasswordFile, fromTls, fromCa
        )
        var configuration = base
        configuration.endpoints = []
        configuration.httpEndpoints = try Self.endpoints(address)
        configuration.tls = try security.clientTLS(nil, [:])
        await configuration.chooseCredentials(from: try security.credentials(nil, [:]))
        return KVClient(configuration)
    }

    /// Runs a request, and rewrites any `ClientError` to say that it came from the source cluster.
    static func reading<Value: Sendable>(_ request: @Sendable () async throws -> Value) async throws -> Value {
        do { return try await request() } catch let error as ClientError { throw failure(error) }
    }

    static func failure(_ error: ClientError) -> CtlFailure {
        let remedy =
            switch error {
            case .httpStatus(401, _), .httpStatus(403, _):
                "check --from-user, --from-password-file and the user's permissions"
            case .httpStatus(400, let text) where text.hasPrefix("bad_position"):
                "to start over, pass --delete-others instead of --resume"
            case .httpStatus: "fix that on the source, then import again"
            default: "check that --from has the source's HTTP addresses, and that its nodes are running"
            }
        let general = CtlFailure(error)
        let reason = error.description.replacing("--ca", with: "--from-ca").replacing("--tls", with: "--from-tls")
        return CtlFailure(general.exit, general.code, "cannot read the source: \(reason); \(remedy)")
    }
}

extension ImportCommand {
    /// Imports from the cluster given with `--from`.
    func importFromCluster(_ session: Session, at address: String) async throws {
        guard !hasOptionsForRecords, server.follow || (!resume && stateFile == nil) else {
            throw ValidationError("an import from a cluster has no columns or lines, and only --follow can resume")
        }
        if server.follow || cluster.deleteOthers { try session.requireHTTP() }
        let source = try await cluster.client(address, like: patientConfiguration(session))
        let writer = KeyWriter(KVClient(patientConfiguration(session)), inFlightMax: inFlight)
        let options = ClusterMirror.Options(
            followsWith: server.follow ? stateFile ?? "cluster.kvimport" : nil,
            resumes: resume,
            deletesOthers: cluster.deleteOthers,
            keyFormat: global.keyFormat
        )
        let signals = StopSignals()
        let mirror = ClusterMirror(source: source, writer: writer, options: options, signals: signals)
        var failure: CtlFailure?
        do {
            try await signals.run(cancellingIf: { await signals.count > (mirror.isFollowing ? 1 : 0) }, mirror.run)
            if await !mirror.isComplete { failure = .interruptedImport }
        } catch {
            failure = CtlFailure(error)
        }
        await source.shutdown()
        await writer.client.shutdown()
        try report(writer.summary(leftOut: await mirror.leftOut), failure)
    }
}
