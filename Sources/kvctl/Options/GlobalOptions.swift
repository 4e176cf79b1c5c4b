import ArgumentParser
import KVClient

/// The options of every command that contacts a cluster.
struct GlobalOptions: ParsableArguments {
    @Option(
        help: ArgumentHelp("Use this context; see 'kvctl context'. Default: $KVCTL_CONTEXT.", valueName: "name")
    )
    var context: String?

    @Option(
        help: ArgumentHelp(
            "Connect to these Redis protocol (RESP) addresses. A bare port uses the previous host. Default: $KVCTL_ENDPOINTS, "
                + "then the context, the local cluster (127.0.0.1:6401,6402,6403) or the local node (127.0.0.1:6400).",
            valueName: "host:port,…"
        )
    )
    var endpoints: String?

    @Option(
        help: ArgumentHelp(
            "Connect to these HTTP addresses. Default: $KVCTL_HTTP_ENDPOINTS or the context. Otherwise RESP ports 6400-6409 imply HTTP ports 8080-8089.",
            valueName: "host:port,…"
        )
    )
    var httpEndpoints: String?

    @OptionGroup var local: OutputOptions

    @Option(
        name: .customLong("timeout"),
        help: ArgumentHelp("Limit the time per request, such as 500ms, 5s or 1m. Default: 5s.", valueName: "duration")
    )
    var givenTimeout: TimeSpan?

    var timeout: TimeSpan { givenTimeout ?? TimeSpan(.seconds(5)) }

    @Option(help: "Set the encoding of keys in arguments and output.")
    var keyFormat = KeyFormat.utf8

    @OptionGroup(title: "Security") var security: SecurityOptions

    /// Whether the command has its own connection options; if so, it does not reuse the session of `kvctl shell`.
    private var namesCluster: Bool {
        context != nil || endpoints != nil || httpEndpoints != nil || security.isGiven
    }

    /// Runs a command with a client, and reports its outcome.
    ///
    /// If the command modifies the cluster, pass the `changing` argument. The target cluster is then printed to
    /// standard error before the command runs.
    func perform(changing part: ClusterPart? = nil, _ body: (Session) async throws -> Void) async throws {
        func run(in session: Session) async throws {
            if let part { session.tellChange(of: part) }
            try await body(session)
        }
        try await local.performAsync {
            if !namesCluster, let shared = Session.inherited { return try await run(in: shared) }
            let session = try await Session(self)
            try await session.client.shutdown { try await run(in: session) }
        }
    }

    /// Like `perform`, for a command that needs the nodes' HTTP addresses.
    func performOverHTTP(changing part: ClusterPart? = nil, _ body: (Session) async throws -> Void) async throws {
        try await perform(changing: part) { session in
            try session.requireHTTP()
            try await body(session)
        }
    }
}

extension KVClient {
    /// Runs `body`, and then shuts the client down, also after an error.
    func shutdown(after body: () async throws -> Void) async throws {
        do { try await body() } catch {
            await shutdown()
            throw error
        }
        await shutdown()
    }
}
