import ArgumentParser
import FoundationEssentials
import KVClient
import KVRedisFormat

extension ImportCommand {
    func validateRedisOptions() throws {
        // Do not quote the argument, because it may contain a password.
        if let path, RedisAddress.resembles(path), !FileManager.default.fileExists(atPath: path) {
            throw ValidationError("there is no file of that name; to import a server, write --from before its address")
        }
        guard server.from != nil, server.clusterAddress == nil else {
            guard redis.isGiven else { return }
            throw ValidationError("--check, --verify and the other options for Redis need --from redis://HOST:PORT")
        }
        guard redis.fromKey == nil || redis.fromCert != nil else {
            throw ValidationError("--from-key needs --from-cert")
        }
        guard !partialSource || !cluster.deleteOthers else {
            throw ValidationError("--delete-others would delete the other masters' keys; omit --partial-source")
        }
        guard redis.check || redis.verify else { return }
        guard redis.check != redis.verify, !server.follow, !cluster.deleteOthers else {
            throw ValidationError(
                "--check and --verify import nothing; run each on its own, without --follow or --delete-others"
            )
        }
        guard !redis.verify || !partialSource else {
            throw ValidationError("--verify would report the other masters' keys; omit --partial-source")
        }
    }

    /// The settings for the source; nil if a file is imported.
    private func redisSettings() throws -> RedisConnector.Settings? {
        guard !hasOptionsForRecords, stateFile == nil, !resume else {
            throw ValidationError(
                "an import from Redis has no columns, lines or state file; omit --resume and the options for records"
            )
        }
        return try server.from.map { try redis.settings(from: $0, cluster, timeout: global.timeout.duration) }
    }

    /// Imports from the Redis source given with `--from`, or else from the RDB file.
    func importFromRedis(_ session: Session, file: FileSource? = nil) async throws {
        let settings = try redisSettings()
        if cluster.deleteOthers { try session.requireHTTP() }
        // Check that the cluster is reachable before Redis creates a costly snapshot.
        _ = try await session.client.execute([Array("PING".utf8)], isRead: true)
        let client = KVClient(patientConfiguration(session))
        let writer = KeyWriter(client, inFlightMax: inFlight)
        let (isPartial, keyFormat) = (partialSource, global.keyFormat)
        let options = ServerImport.Options(
            follows: server.follow,
            scans: redis.scan,
            trustsNotifications: redis.trustNotifications,
            deletesOthers: cluster.deleteOthers,
            giveUpAfter: giveUpAfter.duration
        )
        let (summary, failure) = await onOwnThread { () -> (KeyImportSummary, CtlFailure?) in
            let job = RedisImport(writer, keyFormat: keyFormat, signals: StopSignals(), fileBytes: file?.size)
            job.scope.onlyDatabase = settings?.address.database
            job.expectsPartialSource = isPartial
            let failure = job.signals.counting { () -> CtlFailure? in
                defer { job.end() }
                do {
                    if let file { try RDBFileImport(file, job: job).run() }
                    guard let settings else { return nil }
                    let connector = RedisConnector(settings: settings, whileWaiting: job.tick)
                    let source = try RedisSource(connector, staysAtNode: isPartial)
                    if options.follows { job.tell("importing \(source.description)") }
                    try ServerImport(source, job: job, options: options).run(into: BlockingTarget(client: client))
                    return nil
                } catch {
                    return CtlFailure(error)
                }
            }
            return (writer.summary(leftOut: job.leftOut, incompleteKey: job.incompleteKey.map(job.shown)), failure)
        }
        await client.shutdown()
        try report(summary, failure)
    }

    /// Runs `--check` or `--verify`.
    func inspectRedis(_ session: Session) async throws {
        guard let settings = try redisSettings() else { throw CtlExit.usage }
        if redis.verify { try session.requireHTTP() }
        _ = try await session.client.execute([Array("PING".utf8)], isRead: true)
        let target = BlockingTarget(client: KVClient(patientConfiguration(session)))
        let room = redis.check ? await ClusterRoom(asking: session) : nil
        let (keyFormat, isTable) = (global.keyFormat, printsTable)
        let outcome = await onOwnThread { [partialSource] in
            Result<any InspectionReport, any Error> {
                let connector = RedisConnector(settings: settings, whileWaiting: {})
                let source = try RedisSource(connector, staysAtNode: partialSource)
                guard partialSource || source.isPartial != true else {
                    let problem = "the source is a node of a Redis Cluster, but does not name the other masters"
                    throw CtlFailure(.notAuthorised, "not_authorised", "\(problem); grant the user +cluster|nodes")
                }
                let scope = ImportScope(onlyDatabase: settings.address.database)
                if let room {
                    return try SourceCheck(source, target, scope: scope, keyFormat: keyFormat).run(against: room)
                }
                return try Verification(source, target, scope: scope, keyFormat: keyFormat, printsKeys: isTable).run()
            }
        }
        await target.client.shutdown()
        try outcome.get().show()
    }
}

extension FileSource {
    /// Whether the input starts like an RDB file.
    func isRDB() throws -> Bool {
        RDBFormat.isHeader(try peek { RDBFormat.isHeader($0) == nil }) == true
    }
}
