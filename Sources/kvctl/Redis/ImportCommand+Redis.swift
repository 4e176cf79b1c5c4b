import ArgumentParser
import Dispatch
import FoundationEssentials
import KVClient
import KVRedisFormat
import SystemPackage

/// The options of `kvctl import` for a running Redis server.
struct RedisSourceOptions: ParsableArguments {
    @Option(
        help: ArgumentHelp(
            "Import a running Redis server instead of a file. The password may also be in $REDISCLI_AUTH.",
            valueName: "redis://[user:password@]host:port[/database]"
        )
    )
    var from: String?
    @Flag(help: "Keep copying the server's changes after its snapshot, until you press Ctrl-C.") var follow = false

    func validate(hasFile: Bool) throws {
        guard hasFile != (from != nil) else {
            throw ValidationError("pass either a file to import, or --from redis://HOST:PORT")
        }
        guard from != nil || !follow else { throw ValidationError("--follow needs --from redis://HOST:PORT") }
        _ = try address()
    }

    func address() throws -> RedisAddress? {
        guard var address = try from.map({ try RedisAddress($0) }) else { return nil }
        address.password =
            address.password ?? ProcessInfo.processInfo.environment["REDISCLI_AUTH"].map { Array($0.utf8) }
        return address
    }
}

/// The outcome of an import from Redis.
private struct RedisImportSummary: Encodable {
    let keysWritten: Int
    let keysDeleted: Int
    let seconds: Double
    let leftOut: [LeftOut.Entry]
    /// A key of which only the first elements are stored, because the import stopped.
    let incompleteKey: String?
}

extension ImportCommand {
    /// Imports the server of `--from`, or else the RDB file.
    func importFromRedis(_ session: Session, file: FileSource? = nil) async throws -> CtlExit {
        try refuseOptionsForRecords()
        // Before Redis goes to the expense of a snapshot.
        _ = try await session.client.execute([Array("PING".utf8)], isRead: true)
        var configuration = session.client.configuration
        // Adding a part to a list twice would be wrong, and so would a late write from a node that was frozen.
        configuration.repeatsWrites = true
        configuration.findsLeaders = true
        configuration.attemptTimeout = global.timeout.duration
        configuration.requestTimeout = giveUpAfter.duration
        let client = KVClient(configuration)
        let writer = KeyWriter(client, inFlightMax: inFlight)
        let (address, follows) = (try redis.address(), redis.follow)
        let (keyFormat, timeout) = (global.keyFormat, global.timeout.duration)

        let (summary, failure): (RedisImportSummary, CtlFailure?) = await withCheckedContinuation { continuation in
            DispatchQueue.global().async {
                let start = ContinuousClock.now
                let job = RedisImport(writer, keyFormat: keyFormat, signals: StopSignals(), fileBytes: file?.size)
                job.onlyDatabase = address?.database
                let failure = job.signals.counting { () -> CtlFailure? in
                    defer { job.end() }
                    do {
                        if let file { try job.load(file) }
                        if let address { try RedisReplica(address, timeout: timeout, job: job).run(follows: follows) }
                        return nil
                    } catch {
                        return CtlFailure(error)
                    }
                }
                let summary = RedisImportSummary(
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

    private func refuseOptionsForRecords() throws {
        let texts = [separator, keyColumn, valueColumn, comment, acknowledged, progressFile, stateFile]
        guard format == nil, encoding == nil, texts.allSatisfy({ $0 == nil }), !header, !noTitle, !decodeBase64, !resume
        else {
            throw ValidationError(
                "an import from Redis has no columns or lines and cannot resume; pass only --in-flight or --give-up-after"
            )
        }
    }

    private func report(_ summary: RedisImportSummary, _ stop: CtlFailure?) throws -> CtlExit {
        let count = summary.leftOut.reduce(0) { $0 + $1.count }
        let partial = CtlFailure(.partial, "partial", "left out \(counted(count, "item"))")
        let failure = stop ?? (count > 0 ? partial : nil)
        guard global.output == .table else {
            try writeJSON(summary, ok: failure == nil, error: failure.map { .init(code: $0.code, message: $0.message) })
            return failure?.exit ?? .ok
        }
        var text = "keys written    \(summary.keysWritten)\n"
        if redis.follow { text += "keys deleted    \(summary.keysDeleted)\n" }
        write(text + "left out        \(count)\ntime            \((summary.seconds * 10).rounded() / 10) s\n")
        var problems = count > 0 ? "kvctl: \(partial.message):\n" : ""
        for entry in summary.leftOut {
            let more = entry.examples.count == LeftOut.examplesMax && entry.count > LeftOut.examplesMax ? ", …" : ""
            problems += "  \(entry.count) because \(entry.reason): \(entry.examples.joined(separator: ", "))\(more)\n"
        }
        if let stop { problems += "kvctl: the import stopped: \(stop.message)\n" }
        if let key = summary.incompleteKey { problems += "kvctl: the key \(key) may have only its first elements\n" }
        write(problems, to: .standardError)
        return failure?.exit ?? .ok
    }
}

extension FileSource {
    /// Whether the input starts like an RDB file.
    func isRDB() throws -> Bool {
        RDBFormat.isHeader(try peek { RDBFormat.isHeader($0) == nil }) == true
    }
}
