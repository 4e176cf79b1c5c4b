import ArgumentParser
import KVClient
import KVEtcd

struct EtcdImportCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "import",
        abstract: "Copy a running etcd, with its revisions and leases, into an unused keyspace.",
        discussion: """
            Stop etcd's writers first. The keyspace refuses clients until the import has finished. After a failure, \
            repeat the command to start again. Old versions, users and roles are not copied.
            """
    )

    @OptionGroup var global: GlobalOptions
    @Option(help: ArgumentHelp("Read the etcd at this client URL, such as https://10.0.0.1:2379.", valueName: "url"))
    var from: String?
    @Option(help: ArgumentHelp("Import into this keyspace.", valueName: "number")) var keyspace: UInt16 = 0
    @Flag(help: "Finish even if the source changes; changes after the start are not copied.") var force = false
    @Flag(help: "Discard an unfinished import, and open the empty keyspace to clients.") var cancel = false
    @Option(help: ArgumentHelp("Trust the source's CA certificates in this file.", valueName: "file"))
    var fromCa: String?
    @Option(help: ArgumentHelp("Present the client certificate in this file to the source.", valueName: "file"))
    var fromCert: String?
    @Option(help: ArgumentHelp("Read the client certificate's key from this file.", valueName: "file"))
    var fromKey: String?
    @Option(help: ArgumentHelp("Log in to the source as this user.", valueName: "name")) var fromUser: String?
    @Option(help: ArgumentHelp("Read the source's password, or name:password, from this file.", valueName: "file"))
    var fromPasswordFile: String?
    @Option(help: "Give up if a request to the source or the cluster keeps failing for this long.")
    var giveUpAfter = TimeSpan(.seconds(30))

    /// The meanings of the password file, starting with its whole line as the password.
    func sourceLogins() throws -> [EtcdSource.Login] {
        guard let file = fromPasswordFile else { return [] }
        let logins: [EtcdSource.Login] = try PasswordFile(at: file).logins(as: fromUser).compactMap { login in
            login.user.map { (name: $0, password: login.secret) }
        }
        guard !logins.isEmpty else {
            throw CtlFailure.usage("\(file) names no user; pass --from-user, or write name:password")
        }
        return logins.reversed()
    }

    func validate() throws {
        guard cancel == (from == nil) else { throw ValidationError("pass either --from URL or --cancel") }
        guard fromUser == nil || fromPasswordFile != nil else {
            throw ValidationError("--from-user needs --from-password-file")
        }
        guard fromKey == nil || fromCert != nil else { throw ValidationError("--from-key needs --from-cert") }
        _ = try sourceURL()
    }

    /// The URL in `--from`, with a scheme and without a final slash.
    func sourceURL() throws -> String? {
        guard let parts = from?.split(separator: "://", maxSplits: 1) else { return nil }
        let hasTLSFiles = fromCa != nil || fromCert != nil
        let scheme = parts.count == 2 ? parts[0].lowercased() : hasTLSFiles ? "https" : "http"
        let address = parts.last.map { $0.dropLast($0.hasSuffix("/") ? 1 : 0) } ?? ""
        // Do not quote the address in the error, because it may contain a password.
        guard ["http", "https"].contains(scheme), !address.contains(where: "@,/?#".contains),
            let endpoint = Endpoint(String(address))
        else { throw ValidationError("--from takes one URL without a login, such as https://10.0.0.1:2379") }
        guard scheme == "https" || !hasTLSFiles else {
            throw ValidationError("--from-ca and --from-cert need https:// in --from")
        }
        return "\(scheme)://\(endpoint)"
    }

    func run() async throws {
        try await global.performOverHTTP(changing: .administration) { session in
            // Ask with the normal timeout first, so that a wrong address or login fails before the import's long
            // retries.
            let before = try await session.client.etcdKeyspaces(only: Int(keyspace)).first
            var configuration = session.client.configuration
            configuration.attemptTimeout = max(global.timeout.duration, giveUpAfter.duration / 3)
            configuration.requestTimeout = giveUpAfter.duration
            let (client, id, number) = (KVClient(configuration), Int64.random(in: 1 ... .max), Int(keyspace))
            let target: EtcdImport.Target = { step in
                var bytes: [UInt8] = []
                EtcdCommand.importing(id: id, step).encode(into: &bytes)
                return try await client.runEtcdImport(step: bytes, in: number)
            }
            try await client.shutdown {
                if let url = try sourceURL() {
                    try await copy(url, to: target)
                } else {
                    try await discard(before, target)
                }
            }
        }
    }

    private func discard(_ status: EtcdKeyspaceStatus?, _ target: EtcdImport.Target) async throws {
        let isImporting = status?.importing == true
        if isImporting { _ = try await target(.cancel) }
        guard printsTable else { return try writeJSON(["changed": isImporting]) }
        write("etcd keyspace \(keyspace) \(isImporting ? "is empty and open again" : "has no unfinished import")\n")
    }

    private func copy(_ url: String, to target: @escaping EtcdImport.Target) async throws {
        let usesTLS = url.hasPrefix("https:")
        let gateway = EtcdGateway(
            url,
            tls: usesTLS ? try SourceTLS(authorityFile: fromCa, certificateFile: fromCert, keyFile: fromKey) : nil,
            timeout: max(global.timeout.duration, giveUpAfter.duration / 3)
        )
        let source = EtcdSource(logins: try sourceLogins(), patience: giveUpAfter.duration, gateway.post)
        let (job, signals) = (EtcdImport(source, acceptsChanges: force, target), StopSignals())
        var failure = CtlFailure(.error, "interrupted", "the import was interrupted")
        do { try await signals.run(cancellingIf: { signals.count > 0 }, job.run) } catch { failure = CtlFailure(error) }
        if let summary = await job.summary { return try report(summary) }
        guard await job.hasBegun else { throw failure }
        let state = "Until an import finishes or you pass --cancel, keyspace \(keyspace) refuses clients"
        throw CtlFailure(failure.exit, failure.code, "\(failure.message). \(state)")
    }

    private func report(_ summary: EtcdImport.Summary) throws {
        guard printsTable else { return try writeJSON(summary) }
        write(
            "imported \(counted(summary.keys, "key")) and \(counted(summary.leases, "lease")), \(sizeText(summary.bytes)),"
                + " as of the source's revision \(summary.sourceRevision)\n"
                + "etcd keyspace \(keyspace) is open at revision \(summary.revision)\n"
        )
        if keyspace != 0 { write("to serve it, set etcd.keyspace to \(keyspace) on the nodes\n", to: .standardError) }
        if summary.sourceChanged { write("warning: the source's later changes were not copied\n", to: .standardError) }
    }
}
