import ArgumentParser
import KVClient
import KVEtcd

struct EtcdImportCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "import",
        abstract: "Copy a running etcd or its snapshot, with revisions and leases, into an unused keyspace.",
        discussion: """
            With --from, stop etcd's writers first. A file is checked before anything is written. The keyspace \
            refuses clients until the import has finished. After a failure, repeat the command to start again. Old \
            versions, users and roles are not copied.
            """
    )

    @OptionGroup var global: GlobalOptions
    @Argument(help: "Read this file of 'etcdctl snapshot save', or this copy of member/snap/db.", completion: .file())
    var file: String?
    @Option(help: ArgumentHelp("Read the etcd at this client URL, such as https://10.0.0.1:2379.", valueName: "url"))
    var from: String?
    @Option(help: ArgumentHelp("Import into this keyspace.", valueName: "number")) var keyspace: UInt16 = 0
    @Flag(
        help:
            "Accept losing the last writes, if a running source changes or a file lacks its hash or has a damaged meta page."
    )
    var force = false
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
        guard [file != nil, from != nil, cancel].count(where: \.self) == 1 else {
            throw ValidationError("pass either a snapshot file, --from URL or --cancel")
        }
        guard file?.contains("://") != true else { throw ValidationError("pass the URL of a running etcd with --from") }
        guard file == nil || [fromCa, fromCert, fromKey, fromUser, fromPasswordFile].allSatisfy({ $0 == nil }) else {
            throw ValidationError("the options that start with --from are for a running etcd, not for a file")
        }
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
        else {
            throw ValidationError(
                "--from takes one URL without a login, such as https://10.0.0.1:2379; pass a file without --from"
            )
        }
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
                if let file {
                    try await copy(source(reading: file), to: target)
                } else if let url = try sourceURL() {
                    try await copy(source(at: url), to: target)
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

    private func source(reading path: String) throws -> EtcdFileSource {
        let source = try EtcdFileSource(EtcdFileSource.open(path), named: path, acceptsDamagedMetaPage: force)
        guard !source.hasHash, !force else { return source }
        throw CtlFailure.badRequest(
            "\(path) has no hash, so damaged values would go unnoticed; if it is a copy of member/snap/db, it may also"
                + " lack etcd's last writes. Import a file of 'etcdctl snapshot save', or pass --force"
        )
    }

    private func source(at url: String) throws -> EtcdSource {
        let usesTLS = url.hasPrefix("https:")
        let gateway = EtcdGateway(
            url,
            tls: usesTLS ? try SourceTLS(authorityFile: fromCa, certificateFile: fromCert, keyFile: fromKey) : nil,
            timeout: max(global.timeout.duration, giveUpAfter.duration / 3)
        )
        return EtcdSource(logins: try sourceLogins(), patience: giveUpAfter.duration, gateway.post)
    }

    private func copy(_ source: any EtcdImportSource, to target: @escaping EtcdImport.Target) async throws {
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
