import KVAccess
import KVBase
import KVRequests
import KVService
import NIOCore

/// Runs commands for other protocols through an ordinary `RedisSession` that has no socket.
///
/// Permissions, limits, transactions, scripts and the audit log are therefore the same as for any Redis client.
struct InProcessCommands: CommandRunner {
    /// The limit on the total size of the replies to one `CommandSeries`.
    static let replyBytesMax = 8 << 20
    static let timeoutSeconds: Int64 = 30

    let shared: RESPShared
    let eventLoop: any EventLoop

    func run(_ series: CommandSeries, completion: @escaping @Sendable (Result<CommandResults, ServiceError>) -> Void) {
        if let reason = series.commands.lazy.compactMap(refusal).first {
            return completion(.failure(ServiceError(.badRequest, "\(reason). No command was run")))
        }
        guard series.user?.permit?.selectable.contains(series.database) != false else {
            return completion(.failure(.commandDenied(["select"])))
        }
        guard series.database != .first || !series.watched.contains(where: { Database.isReserved($0.name) }) else {
            return completion(.failure(.reservedKey))
        }
        let watchedKeysMax = shared.current(\.watchedKeysMax)
        guard series.watched.count <= watchedKeysMax,
            series.watched.allSatisfy({ shared.limits.allows(key: series.database.stored($0.name)) })
        else {
            let limits = "\(watchedKeysMax) keys of at most \(shared.limits.keyBytesMax) bytes"
            return completion(
                .failure(ServiceError(.badRequest, "at most \(limits) can be watched; see limits.watched_keys"))
            )
        }
        eventLoop.execute { start(series, completion) }
    }

    private func start(
        _ series: CommandSeries,
        _ completion: @escaping @Sendable (Result<CommandResults, ServiceError>) -> Void
    ) {
        guard let session = shared.admit(on: eventLoop, remoteAddress: series.address, localAddress: "http:0") else {
            let text = "the node is stopping, or has reached limits.connections; try again or use another node"
            return completion(.failure(ServiceError(.overloaded, text)))
        }
        prepare(session, for: series)
        session.replies.charges?.collect()
        let feed = SeriesFeed(series.commands, to: session)
        let deadline = eventLoop.scheduleTask(in: .seconds(Self.timeoutSeconds)) { session.closeNow() }
        feed.collector.onClose = {
            deadline.cancel()
            let watched = session.transaction.watch.keys.map {
                CommandSeries.Watched(name: Array(Database.name(of: $0.key)), version: $0.version)
            }
            let charges = session.replies.charges?.close() ?? []
            completion(
                Self.replies(of: feed, count: series.commands.count).map {
                    .init(replies: $0, watched: watched, charges: charges)
                }
            )
        }
        feed.start()
    }

    private static func replies(of feed: SeriesFeed, count: Int) -> Result<[CommandReply], ServiceError> {
        guard let output = feed.output else {
            let text = "the replies exceed \(replyBytesMax >> 20) MiB; ask for less, or use a Redis client"
            return .failure(ServiceError(.tooLarge, "\(text). Writes among the commands may have been applied"))
        }
        guard let replies = ReplyReader.replies(in: output), replies.count == count else {
            let text =
                "the commands took over \(timeoutSeconds) s, lost their connection, or nested a reply over"
                + " \(ReplyReader.depthMax) levels deep. Writes among them may have been applied; check before you retry"
            return .failure(ServiceError(.unknownOutcome, text))
        }
        return .success(replies)
    }

    /// Explains why a command cannot run over HTTP, which has no lasting session; nil if it can run.
    private func refusal(of words: [[UInt8]]) -> String? {
        func word(_ bytes: [UInt8]) -> String { String(decoding: bytes.prefix(32), as: UTF8.self).uppercased() }
        let name = words.first.map(word) ?? ""
        let remedy = "use a Redis client such as redis-cli"
        switch name {
        case "SUBSCRIBE", "PSUBSCRIBE", "SSUBSCRIBE", "UNSUBSCRIBE", "PUNSUBSCRIBE", "SUNSUBSCRIBE", "MONITOR":
            return "\(name) needs a lasting connection, but an HTTP request gets one answer; \(remedy)"
        case "AUTH", "HELLO", "RESET", "QUIT":
            return "\(name) changes a connection, but each HTTP request has its own connection and login; leave it out"
        case "CLIENT":
            guard let part = words.dropFirst().first.map(word), part == "REPLY" || part == "TRACKING" else {
                return nil
            }
            return "CLIENT \(part) needs a lasting connection; \(remedy)"
        // The dispatcher would treat these words as a cross-protocol attack, and close the session.
        case "POST", "HOST:": return "\(name) is not a command; see COMMAND LIST"
        case "KV.CHANGES": return "\(name) needs a lasting connection; use GET /v1/changes/page"
        case "XREAD", "XREADGROUP":
            guard words.lazy.map(word).prefix(while: { $0 != "STREAMS" }).contains("BLOCK") else { return nil }
            return "\(name) with BLOCK waits for data, which is not possible over HTTP; leave BLOCK out, or \(remedy)"
        default:
            guard let index = words.first?.withUnsafeBytes({ shared.table.find($0) }),
                shared.table.entries[index].flags.contains(.blocking)
            else { return nil }
            return "\(name) waits for data, which is not possible over HTTP; try \(name.dropFirst()), or \(remedy)"
        }
    }

    /// Sets a new session up as if the client had sent HELLO, AUTH, SELECT and WATCH.
    private func prepare(_ session: RedisSession, for series: CommandSeries) {
        session.authorization.begin(as: series.user)
        (session.isRESP3, session.database) = (true, series.database)
        session.transaction.restore(
            WatchedKeys(seen: series.watched.map { (series.database.stored($0.name), $0.version) })
        )
        session.info.names.withLock { names in
            (names.name, names.user) = ("http", series.user?.name ?? "default")
            (names.isRESP3, names.database) = (true, series.database.number)
        }
    }
}

extension RESPShared {
    /// The commands whose latency includes waiting for data.
    package static var waitingCommandNames: Set<String> {
        Set(commandTable.commands.filter { $0.flags.contains(.blocking) }.map(\.name))
    }
}
