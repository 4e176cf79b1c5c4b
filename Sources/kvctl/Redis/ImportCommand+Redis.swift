import ArgumentParser
import Dispatch
import KVClient
import KVRedisFormat

extension ImportCommand {
    /// Imports from the Redis server given with `--from`, or else from the RDB file.
    func importFromRedis(_ session: Session, file: FileSource? = nil) async throws -> CtlExit {
        guard !hasOptionsForRecords, stateFile == nil, !resume else {
            throw ValidationError(
                "an import from Redis has no columns or lines and cannot resume; pass only --in-flight or --give-up-after"
            )
        }
        // Check that the cluster is reachable before Redis creates a costly snapshot.
        _ = try await session.client.execute([Array("PING".utf8)], isRead: true)
        let client = KVClient(patientConfiguration(session))
        let writer = KeyWriter(client, inFlightMax: inFlight)
        let (address, follows, isPartial) = (try server.redisAddress(), server.follow, partialSource)
        let (keyFormat, timeout) = (global.keyFormat, global.timeout.duration)

        let (summary, failure): (KeyImportSummary, CtlFailure?) = await withCheckedContinuation { continuation in
            DispatchQueue.global().async {
                let start = ContinuousClock.now
                let job = RedisImport(writer, keyFormat: keyFormat, signals: StopSignals(), fileBytes: file?.size)
                job.onlyDatabase = address?.database
                job.expectsPartialSource = isPartial
                let failure = job.signals.counting { () -> CtlFailure? in
                    defer { job.end() }
                    do {
                        if let file { try RDBFileImport(file, job: job).run() }
                        if let address { try RedisReplica(address, timeout: timeout, job: job).run(follows: follows) }
                        return nil
                    } catch {
                        return CtlFailure(error)
                    }
                }
                let summary = KeyImportSummary(
                    keysWritten: writer.counts.written,
                    keysDeleted: writer.counts.deleted,
                    seconds: (.now - start) / .seconds(1),
                    leftOut: job.leftOut.entries,
                    incompleteKey: job.incompleteKey.map(job.shown)
                )
                continuation.resume(returning: (summary, failure))
            }
        }
        await client.shutdown()
        return try report(summary, failure)
    }
}

extension FileSource {
    /// Whether the input starts like an RDB file.
    func isRDB() throws -> Bool {
        RDBFormat.isHeader(try peek { RDBFormat.isHeader($0) == nil }) == true
    }
}
