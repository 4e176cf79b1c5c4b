import ArgumentParser
import Glibc
import KVBase
import KVConfiguration
import KVEnvironment
import KVNodeCore
import KVOperations
import KVPosix
import KVTLS

/// The program: reads flags and configuration, then runs the node until it is told to stop.
@main
struct KVNodeCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "kvnode",
        abstract: "Run a node of the key-value store.",
        discussion:
            "Every setting can be set in the file, by an environment variable (KVNODE_RAFT_HEARTBEAT=100ms) or with --set.",
        version: ProductVersion.text
    )

    @Option(name: .long, help: "Read this configuration file; config/kvnode.yaml lists every setting.")
    var config: String
    @Option(name: .long, help: "Store data in this directory. Overrides node.data_dir.")
    var dataDir: String?
    @Option(
        name: .long,
        help: ArgumentHelp("Serve the Redis protocol at this address. Overrides resp.listen.", valueName: "host:port")
    )
    var resp: String?
    @Option(
        name: .long,
        help: ArgumentHelp("Serve HTTP at this address. Overrides http.listen.", valueName: "host:port")
    )
    var http: String?
    @Option(
        name: .long,
        help: ArgumentHelp("Serve gRPC at this address. Overrides grpc.listen.", valueName: "host:port")
    )
    var grpc: String?
    @Option(
        name: .long,
        help: ArgumentHelp("Listen for other nodes at this address. Overrides peer.listen.", valueName: "host:port")
    )
    var peer: String?
    @Option(
        name: .long,
        help: ArgumentHelp(
            "Join a cluster through the member at this peer address. Ignored if the node is already a member."
                + " See 'kvctl member add'.",
            valueName: "host:port"
        )
    )
    var join: [String] = []
    @Flag(
        name: .long,
        help:
            "Do nothing; kept for compatibility. A node can change its address without this flag."
    )
    var moved = false
    @Option(name: .long, help: ArgumentHelp("Override a setting. May be repeated.", valueName: "path=value"))
    var set: [String] = []
    @OptionGroup var zone: ZoneOptions
    @Flag(name: .long, help: "Check the configuration, print ok and exit.")
    var checkConfig = false
    @Flag(name: .long, help: "Print every setting and the source of its value, and exit.")
    var printConfig = false

    @Option(
        name: .long,
        help: "Send a probe to the node that runs with this configuration, and exit: livez, readyz, hand-over."
    )
    var probe: Probe?
    @Option(
        name: .long,
        help: ArgumentHelp(
            "Read name:password or a token for --probe from this file. If login is required,"
                + " hand-over needs an administrator. Default: auth.bootstrap_file.",
            valueName: "file"
        )
    )
    var probeCredentials: String?

    @Flag(
        name: .long,
        help: "Show what can be recovered from this data directory, and exit. Use it if a majority is permanently lost."
    )
    var recover = false
    @Flag(name: .long, help: "Make this node a new single-node cluster with the data that it has. Requires --recover.")
    var acceptDataLoss = false

    @Option(
        help: ArgumentHelp(
            "Move this node to a cluster that another node recovered. Requires --recover.",
            valueName: "ticket"
        ),
        transform: { text in
            if let ticket = RecoveryTicket(text) { return ticket }
            throw ValidationError("expected CLUSTER:INDEX, as printed by 'kvctl recover --accept-data-loss'")
        }
    )
    var follow: RecoveryTicket?

    func validate() throws {
        guard recover || follow == nil else { throw ValidationError("--follow requires --recover") }
    }

    private enum Exit {
        static let failed: Int32 = 1
        /// Wrong flags, or a wrong configuration.
        static let configuration: Int32 = 2
    }

    /// Like ArgumentParser's `main`, but a usage error exits with 2, as in the other programs.
    static func main() async {
        silenceDispatchLog()
        do {
            let command = try parse()
            try await command.run()
        } catch {
            guard exitCode(for: error) == .validationFailure else { exit(withError: error) }
            StandardError.write(fullMessage(for: error) + "\n")
            Glibc.exit(Exit.configuration)
        }
    }

    func run() async throws {
        do {
            if try await zone.saveKubernetesZone() { return }
        } catch {
            complain("kvnode: \(error)")
            throw ExitCode(Exit.failed)
        }
        let loaded = try load()
        if printConfig {
            print(ConfigurationWriter.listing(loaded), terminator: "")
            return
        }
        if checkConfig { return try check(loaded.configuration) }
        do {
            if let probe {
                return try probe.run(
                    loaded.configuration.http.listen,
                    overTLS: loaded.configuration.tls.isOnHTTP,
                    credentials: probeCredentials ?? loaded.configuration.authentication.bootstrapFile
                )
            }
            if recover {
                let recovery = Recovery(
                    configuration: loaded.configuration,
                    acceptsDataLoss: acceptDataLoss,
                    followed: follow
                )
                return try await recovery.run()
            }
            try await runNode(loaded, join: join + loaded.configuration.cluster.joinAddresses)
        } catch {
            complain("kvnode: \(error)")
            throw ExitCode(Exit.failed)
        }
    }

    private func check(_ configuration: NodeConfiguration) throws {
        let files = Security.checkFiles(configuration)
        let certified = CertifiedHosts(configuration)
        let isFatal = { (defect: CertificateDefect) in defect.isolatesNode || certified.isLoss(defect) }
        for defect in files.defects { complain("\(isFatal(defect) ? "kvnode" : "warning"): \(defect.text)") }
        guard !files.defects.contains(where: isFatal) else {
            if !files.defects.contains(where: \.isolatesNode) {
                complain(
                    "The previous certificate had that host. If nobody uses it, stop the node and delete \(certified.path)."
                )
            }
            throw ExitCode(Exit.configuration)
        }
        let faults =
            files.faults
            + [DataDirectory.directoryFault(configuration.nodeSettings, PosixFileSystem())].compactMap { $0 }
        if faults.isEmpty {
            print(files.defects.isEmpty ? "ok" : "the node would start, but clients may refuse its certificate")
        } else {
            // This is not an error, because the files may be created later or belong to another host.
            print((["ok, but the node would not start with the files on this host:"] + faults).joined(separator: "\n"))
        }
    }

    private func load() throws -> LoadedConfiguration {
        let bytes: [UInt8]
        do {
            bytes = try PosixFileSystem().readAll(config)
        } catch {
            complain("kvnode: \(error); give the configuration file with --config")
            throw ExitCode(Exit.configuration)
        }
        let named = [
            ("node.data_dir", dataDir), ("resp.listen", resp), ("http.listen", http), ("grpc.listen", grpc),
            ("peer.listen", peer),
        ]
        let flags = try set + zone.overrides() + named.compactMap { path, value in value.map { "\(path)=\($0)" } }
        let sources = ConfigurationLoader.Sources(
            file: (config, bytes),
            environment: environmentVariables(),
            flags: flags,
            isLatecomer: !join.isEmpty || probe != nil
        )
        do {
            return try ConfigurationLoader.load(sources)
        } catch {
            complain(error.description)
            throw ExitCode(Exit.configuration)
        }
    }

    private func complain(_ text: String) {
        StandardError.write(text + "\n")
    }
}
