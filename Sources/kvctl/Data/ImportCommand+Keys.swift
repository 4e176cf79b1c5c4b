import ArgumentParser
import KVClient
import SystemPackage

// Code shared by the imports from Redis and from another cluster, both of which write whole keys instead of records.

/// The options of `kvctl import` for a running Redis server or cluster.
struct ServerSourceOptions: ParsableArguments {
    @Option(
        help: ArgumentHelp(
            "Import a running server instead of a file. For Redis, a Redis Cluster or a sentinel, write "
                + "redis://[USER:PASSWORD@]HOST:PORT[/DATABASE], or rediss:// for TLS; the password may also be in "
                + "$REDISCLI_AUTH. For another cluster, write kv://HOST:PORT,… with its HTTP addresses.",
            valueName: "address"
        )
    )
    var from: String?
    @Flag(help: "Keep copying the server's changes after its keys, until you press Ctrl-C.") var follow = false

    /// The value of `--from` if it names a cluster.
    var clusterAddress: String? { from?.hasPrefix(ClusterSource.scheme) == true ? from : nil }

    func validate(hasFile: Bool) throws {
        let sources = "--from redis://HOST:PORT or --from kv://HOST:PORT"
        guard hasFile != (from != nil) else { throw ValidationError("pass either a file to import, or \(sources)") }
        guard from != nil || !follow else { throw ValidationError("--follow needs \(sources)") }
        if let from, clusterAddress == nil { _ = try RedisAddress(from) }
    }
}

struct KeyImportSummary: Encodable {
    let keysWritten: Int
    let keysDeleted: Int
    let seconds: Double
    let leftOut: [LeftOut.Entry]
    /// The key that was only partly written when the import stopped, if any.
    let incompleteKey: String?
}

extension ImportCommand {
    var hasOptionsForRecords: Bool {
        let texts = [separator, keyColumn, valueColumn, comment, acknowledged, progressFile]
        return format != nil || encoding != nil || texts.contains { $0 != nil } || header || noTitle
            || decodeBase64 != nil
    }

    func patientConfiguration(_ session: Session) -> KVClient.Configuration {
        session.patientConfiguration(global, giveUpAfter: giveUpAfter)
    }

    func report(_ summary: KeyImportSummary, _ stop: CtlFailure?) throws {
        let count = summary.leftOut.reduce(0) { $0 + $1.count }
        let partial = CtlFailure.partial("left out \(counted(count, "item"))")
        try present(summary, failure: stop ?? (count > 0 ? partial : nil)) {
            var text = "keys written    \(summary.keysWritten)\n"
            if server.follow || cluster.deleteOthers { text += "keys deleted    \(summary.keysDeleted)\n" }
            write(text + "left out        \(count)\ntime            \((summary.seconds * 10).rounded() / 10) s\n")
            var problems = count > 0 ? "kvctl: \(partial.message):\n" : ""
            problems += summary.leftOut.map(\.line).joined()
            if let stop { problems += "kvctl: the import stopped: \(stop.message)\n" }
            if let key = summary.incompleteKey {
                problems += "kvctl: the key \(key) may have only its first elements\n"
            }
            write(problems, to: .standardError)
        }
    }
}

extension CtlFailure {
    static let interruptedImport = CtlFailure.partial("interrupted; the cluster has only a part of the data")
}

extension Session {
    /// The session's configuration, changed so that requests are retried for `giveUpAfter`.
    func patientConfiguration(_ global: GlobalOptions, giveUpAfter: TimeSpan) -> KVClient.Configuration {
        var configuration = client.configuration
        // Use write sessions, so that each write applies only once. Otherwise a retry could append to a list twice, or
        // a frozen node could apply an old write later.
        configuration.repeatsWrites = true
        configuration.findsLeaders = true
        configuration.attemptTimeout = global.timeout.duration
        configuration.requestTimeout = giveUpAfter.duration
        return configuration
    }
}
