import KVAccess
import KVTelemetry
import Logging

/// Records a client's administrative commands in the audit log, and its refused commands in ACL LOG.
struct Auditor: SessionPart {
    let session: RedisSession

    /// Records that a command was refused.
    ///
    /// For a failed login, `user` is the user name that the client supplied.
    func noteDenial(_ reason: DenialLog.Reason, of command: Int, user: String? = nil) {
        let name = command < shared.table.commands.count ? shared.table.commands[command].name : ""
        note(Denial(reason: reason, object: reason == .auth ? "AUTH" : name), .toplevel, user: user)
    }

    func note(_ denial: Denial, _ context: DenialLog.Context, user: String? = nil) {
        let now = shared.settings.now()
        // A script at a leader or on the long-script thread has no connection to describe.
        let client = info.id == 0 ? "user=\(service.name)" : info.line(now: now, shared.table)
        shared.oversight.denials.add(denial, context, user: user ?? service.name, client: client, at: now)
    }

    /// Writes an audit line if an administrative command changes something.
    func audit(_ command: Command, _ arguments: Arguments) {
        let isChange =
            command.flags.contains(.write)
            || (arguments.count > 1 && command.subcommand(arguments[1])?.isAudited == true)
        // A flush writes its own line when it runs, which inside MULTI is later.
        guard isChange, command.name != "flushall", command.name != "flushdb" else { return }
        audit(arguments)
    }

    /// Writes an audit line with a command's first two words as the action, and the other words as the subject.
    func audit(_ arguments: Arguments, flushedAtMs: UInt64? = nil) {
        var words = (0..<min(32, arguments.count)).map { arguments.shown($0, bytesMax: 128) }
        if arguments.matches(0, "CONFIG") {
            // Hide the values of unknown settings. A setting that only Redis has, such as requirepass, may carry a
            // secret.
            let known = Set(
                ConfigCommands(session: session).configuration(asked: words.map { $0.lowercased() }).map(\.0)
            )
            for index in stride(from: 3, to: words.count, by: 2) where !known.contains(words[index - 1].lowercased()) {
                words[index] = "(hidden)"
            }
        }
        let subject =
            arguments.matches(0, "FLUSHDB") ? "database \(database.number)" : words.dropFirst(2).joined(separator: " ")
        audit(action: words.prefix(2).joined(separator: " "), subject: subject, flushedAtMs: flushedAtMs)
    }

    func audit(action: String, subject: String = "", flushedAtMs: UInt64? = nil) {
        var metadata = Logger.Metadata.keys([
            .user: service.name, .action: String(action.prefix(64)), .address: info.remoteHost,
        ])
        if !subject.isEmpty { metadata[LogKey.subject.rawValue] = "\(subject.prefix(512))" }
        if let flushedAtMs { metadata["flush_ms"] = "\(flushedAtMs)" }
        shared.logger.audit(metadata)
    }
}
