import KVRequests

/// Demands a cause for each refusal and each unknown outcome: an exceeded limit, a full queue, or a fault.
struct RefusalAudit {
    /// How long a request whose client got no outcome may still occupy a queue.
    private static let lingerNanoseconds: UInt64 = 1_000_000_000

    let history: SessionHistory
    let causes: Causes

    /// Returns the first failure without a cause.
    ///
    /// If the cause depends on the data, this sets the exchange's `dataBytesMin`, and leaves the verdict to the model.
    func run() -> SimulationViolation? {
        let unexplained = history.exchanges.flatMap { exchange in
            exchange.failures.filter { !explains($0, of: exchange) }
                .map { "\($0)\nin \(history.describe(exchange))" }
        }
        return unexplained.first.map(SessionInvariant.causes.violation) ?? findLostValue() ?? findUnstoppedWrite()
    }

    /// Looks for a write that ran although the node had received it behind a refused write to one of its keys.
    private func findUnstoppedWrite() -> SimulationViolation? {
        for refused in history.exchanges where refused.request.commands.contains(where: { !$0.neverHasEffect }) {
            // A seed shrinks an entry's room for rows, but not the weights by which the leader keeps entries below it.
            guard let reply = refused.reply, reply.isRefusal, !reply.followsFailure, !refused.wasAbandoned,
                !Limit.named(by: reply.errorLine ?? "").contains(.entryRowBytes),
                case let keys = refused.request.declaredKeys(where: { _ in true })
            else { continue }
            for write in history.exchanges
            where write.connection == refused.connection && refused.arrived < write.arrived
                && write.arrived < refused.answered && write.reply != nil && write.reply?.errorLine == nil
            {
                guard write.request.declaredKeys(where: { !$0.neverHasEffect }).contains(where: keys.contains) else {
                    continue
                }
                return SessionInvariant.stopping.violation("\(history.describe(refused))\n\(history.describe(write))")
            }
        }
        return nil
    }

    /// Looks for a DEL that ran although the node had received it behind a read of its key that failed.
    private func findLostValue() -> SimulationViolation? {
        let valueReads: [ModelCommand.Verb] = [.get, .getrange, .mget, .hgetall, .lrange, .smembers, .zrange, .xrange]
        for read in history.exchanges where read.reply?.isRefusal == true && !read.wasAbandoned {
            guard case .step(.command(let wanted)) = read.request, valueReads.contains(wanted.verb),
                !causes.hasFault(during: read.sentAt...history.time(of: read.answered))
            else { continue }
            for write in history.exchanges
            where write.connection == read.connection && (read.arrived..<read.answered).contains(write.arrived) {
                guard case .step(.command(let command)) = write.request, command.verb == .del,
                    write.reply == .integer(1), command.keys.allSatisfy(wanted.keys.contains)
                else { continue }
                return SessionInvariant.removal.violation("\(history.describe(read))\n\(history.describe(write))")
            }
        }
        return nil
    }

    private func explains(_ failure: RedisReply, of exchange: Exchange) -> Bool {
        let line = failure.errorLine ?? ""
        if line.contains("previous errors") { return !exchange.queueingRefusals.isEmpty }
        if line.contains("a watched key could not be read") { return hasFailedWatch(exchange) }
        if line.contains("client has closed its side") { return exchange.wasAbandoned }
        if failure.followsFailure { return hasFailure(before: exchange) }
        // A retry may get the stored reply of an earlier attempt.
        let attempts = exchange.sessionWrite.map { write in history.exchanges.filter { $0.sessionWrite == write } }
        let span = (attempts?.map(\.sentAt).min() ?? exchange.sentAt)...history.time(of: exchange.answered)
        if failure.hasLostUpload, inFlight(during: span).contains(where: \.flushes) { return true }
        let named = Limit.named(by: line)
        let exceeded = named.filter { isExceeded($0, by: exchange, during: span) }
        for limit in exceeded where limit.value < limit.builtIn { causes.limits.noteRefusal(at: limit) }
        let hasFault = causes.hasFault(during: span)
        // The data that an earlier attempt or a deposed leader saw is not the model's data during this exchange.
        if hasFault || attempts?.count ?? 1 > 1 { exchange.dataBytesMin = nil }
        // No fault makes a request larger.
        return !exceeded.isEmpty || hasFault && !failure.isAtLimit
    }

    private func isExceeded(_ limit: Limit, by exchange: Exchange, during span: ClosedRange<UInt64>) -> Bool {
        let value = causes.value(of: limit)
        switch limit.refusal?.evidence {
        case nil: return false
        case .request(let measure): return measure(exchange) > value
        case .data(let factor):
            // SPOP reads random pages until it hits a member, so the set's size does not bound its reads.
            let countsReads = limit == .atomicReadBytes || limit == .commandReadBytes
            if countsReads, exchange.request.commands.contains(where: { $0.verb == .spop }) { return true }
            exchange.dataBytesMin = min(exchange.dataBytesMin ?? .max, value / factor)
            return true
        case .requestsInFlight: return inFlight(during: span).reduce(0) { $0 + $1.requestCountMax } > value
        case .bytesInFlight: return inFlight(during: span).reduce(0) { $0 + $1.chargedBytes } > value
        case .milliseconds: return span.count / 1_000_000 + 1 >= value
        case .sharedExcess: return causes.limits.wasExceeded(limit, during: span)
        }
    }

    private func inFlight(during span: ClosedRange<UInt64>) -> [Exchange] {
        history.sent.filter { other in
            let linger = other.reply?.isUnknownOutcome == false ? 0 : Self.lingerNanoseconds
            return other.sentAt <= span.upperBound && history.time(of: other.answered) + linger >= span.lowerBound
        }
    }

    /// Whether a request on the same connection failed or was stopped, and the client sent the exchange before it knew that.
    private func hasFailure(before exchange: Exchange) -> Bool {
        history.exchanges.contains { other in
            other.connection == exchange.connection && other.arrived < exchange.arrived
                && other.readAt >= exchange.sentAt && !other.failures.isEmpty
        }
    }

    private func hasFailedWatch(_ exchange: Exchange) -> Bool {
        guard case .transaction(_, let id) = exchange.request else { return false }
        return history.exchanges.contains { if case .watch(_, id) = $0.request { $0.reply != .ok } else { false } }
    }
}

extension Exchange {
    fileprivate var failures: [RedisReply] {
        let replies = queueingRefusals + (reply.map { $0.elements ?? [$0] } ?? [])
        return replies.filter { $0.isRefusal || $0.isUnknownOutcome }
    }

    fileprivate var flushes: Bool { request.commands.contains { $0.verb == .flushdb || $0.verb == .flushall } }

    /// How many places in a queue the request may take: one for each key or shard, and a few for an upload.
    fileprivate var requestCountMax: Int {
        let shardsMax = 12
        guard case .other = request else {
            return request.commands.reduce(chargedBytes > 8_000 ? 4 : 1) {
                $0 + ($1.verb.namesKeys ? $1.keys.count : shardsMax)
            }
        }
        return shardsMax
    }
}
