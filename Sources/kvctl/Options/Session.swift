import ArgumentParser
import FoundationEssentials
import Glibc
import KVClient
import SystemPackage

/// Whether a command changes keys or cluster settings, which determines the endpoints that it uses.
enum ClusterPart {
    /// The keys and values, which are reached over the Redis protocol.
    case keys
    /// The administration API, which is reached over HTTP.
    case administration
}

/// A command's view of the cluster.
struct Session {
    /// The session that the commands of a shell share.
    @TaskLocal static var inherited: Session?
    /// Whether an enclosing shell has already printed the name of its cluster.
    @TaskLocal static var isNamed = false

    let client: KVClient
    /// The name of the kvctl context that supplied the addresses; nil if they came from flags or environment variables.
    let contextName: String?
    let output: OutputChoice
    let endpoints: [Endpoint]
    let httpEndpoints: [Endpoint]
    let connectionOptions: RESPConnection.Options

    init(_ options: GlobalOptions) async throws {
        let environment = ProcessInfo.processInfo.environment
        output = options.local.output
        let chosen = try Contexts.chosen(
            options.context,
            addressesAreGiven: options.endpoints != nil || options.httpEndpoints != nil
                || environment["KVCTL_ENDPOINTS"] != nil || environment["KVCTL_HTTP_ENDPOINTS"] != nil
        )
        let context = chosen?.context
        contextName = options.endpoints == nil && options.httpEndpoints == nil ? chosen?.name : nil
        // --context overrides the environment.
        let variables = options.context == nil ? environment : [:]
        if let text = options.endpoints ?? variables["KVCTL_ENDPOINTS"] ?? context?.endpoints {
            endpoints = try Self.parse(text)
        } else {
            endpoints = LocalNodes.endpoints
        }
        if let text = options.httpEndpoints ?? variables["KVCTL_HTTP_ENDPOINTS"] ?? context?.httpEndpoints {
            httpEndpoints = try Self.parse(text)
        } else {
            httpEndpoints = endpoints.compactMap(Self.impliedHTTP)
        }
        var configuration = KVClient.Configuration(
            endpoints: endpoints,
            httpEndpoints: httpEndpoints,
            requestTimeout: options.timeout.duration,
            connectTimeout: min(options.timeout.duration, .seconds(1)),
            tls: try options.security.clientTLS(context, variables)
        )
        // Skip write sessions, because opening one would cost more than the command's single write. If the reply is
        // lost, kvctl exits with 4 (outcome unknown).
        configuration.repeatsWrites = false
        configuration.findsLeaders = false
        await configuration.chooseCredentials(from: try options.security.credentials(context, variables))
        client = KVClient(configuration)
        connectionOptions = RESPConnection.Options(
            connectTimeout: configuration.connectTimeout,
            requestTimeout: configuration.requestTimeout,
            credentials: configuration.credentials,
            tls: configuration.tls
        )
    }

    /// Connects to the first node that answers, for a command that selects databases.
    func connect(requestTimeout: Duration) async throws(ClientError) -> RESPConnection {
        var (options, reasons) = (connectionOptions, [String]())
        options.requestTimeout = requestTimeout
        for endpoint in endpoints {
            do throws(ClientError) {
                // Probe with the usual timeout first, because a frozen node accepts connections too.
                try await RESPConnection.connect(to: endpoint, options: connectionOptions).close()
                return try await RESPConnection.connect(to: endpoint, options: options)
            } catch {
                guard case .cannotConnect(let reason) = error else { throw error }
                reasons.append(reason)
            }
        }
        throw .cannotConnect(reasons.joined(separator: "; "))
    }

    /// The cluster's name and addresses, for messages.
    func clusterText(_ part: ClusterPart) -> String {
        let asked = part == .keys || httpEndpoints.isEmpty ? endpoints : httpEndpoints
        let addresses = asked.map(\.description).joined(separator: ", ")
        return contextName.map { "cluster '\($0)' (\(addresses))" } ?? "the cluster at \(addresses)"
    }

    /// Prints which cluster the command is about to change, since users forget which context is current.
    ///
    /// It prints nothing if a script passed explicit addresses, because scripts may treat standard error output as a
    /// failure.
    func tellChange(of part: ClusterPart) {
        guard contextName != nil || isatty(STDERR_FILENO) == 1 else { return }
        guard !Self.isNamed || endpoints != Self.inherited?.endpoints else { return }
        write("kvctl: changing \(clusterText(part))\n", to: .standardError)
    }

    func requireHTTP() throws {
        guard httpEndpoints.isEmpty else { return }
        throw ValidationError(
            "cannot derive the HTTP addresses from the RESP addresses; pass --http-endpoints"
        )
    }

    /// The HTTP address of a node that has one of the default RESP ports.
    static func impliedHTTP(of endpoint: Endpoint) -> Endpoint? {
        (6400...6409).contains(endpoint.port) ? Endpoint(host: endpoint.host, port: endpoint.port - 6400 + 8080) : nil
    }

    /// Reads `host:port,port,host:port`.
    static func parse(_ text: String) throws -> [Endpoint] {
        var endpoints: [Endpoint] = []
        for part in text.split(separator: ",") {
            let word = part.split(whereSeparator: \.isWhitespace).joined(separator: " ")
            if let port = Int(word), (1...65_535).contains(port) {
                endpoints.append(Endpoint(host: endpoints.last?.host ?? "127.0.0.1", port: port))
            } else if let endpoint = Endpoint(word) {
                endpoints.append(endpoint)
            } else {
                throw ValidationError("'\(word)' is not an address; expected host:port, [ipv6]:port or a port")
            }
        }
        guard !endpoints.isEmpty else { throw ValidationError("no address in '\(text)'") }
        return endpoints
    }
}
