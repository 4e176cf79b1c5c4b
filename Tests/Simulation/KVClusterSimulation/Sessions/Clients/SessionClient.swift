import KVSimulation

/// A Redis client that sends pipelines, reads late, gives up on connections, and retries its writes in a session.
final class SessionClient {
    private struct Planned {
        var request: ClientRequest
        var write: SessionWrite?
    }

    private struct SessionWrite {
        /// Unique among all clients, and also the write's sequence number.
        let number: Int
        let database: Int
        /// The write, after the WATCH commands and reads that belong to it.
        let requests: [ClientRequest]
        var attempts = 1
    }

    private static let attemptsMax = 3

    /// How many requests the client has sent.
    private(set) var sentCount = 0
    private let stage: SessionStage
    private var connection: SimulatedConnection?
    /// The requests that are still to be sent on this connection, and the database that is selected after them.
    private var planned: [Planned] = []
    private var database = 0
    private var session: Int?
    /// The session writes that were sent and are not finished, by number; they are retried on the next connection.
    private var unfinished: [Int: SessionWrite] = [:]
    private var burstsLeft = 0

    init(_ stage: SessionStage) { self.stage = stage }

    var isIdle: Bool { connection == nil || (connection?.isIdle == true && burstsLeft == 0) }

    /// Sends a few pipelines, one after the other, unless the client is still waiting for replies.
    func wake() {
        guard isIdle else { return }
        burstsLeft = 1 + stage.random.below(3)
        sendBurst()
    }

    func stop() { burstsLeft = 0 }

    private func sendBurst() {
        guard burstsLeft > 0 else { return }
        if connection == nil { connect() }
        guard let connection, connection.isOpen else { return }
        let (random, maker) = (stage.random, stage.maker)
        burstsLeft -= 1
        if stage.plan.shrinksLimits, stage.clientCounts[.longPipeline] == nil, random.chance(0.015) {
            return sendLongPipeline(on: connection)
        }
        let count = 1 + random.below([2, 6, 6, 20][random.below(4)])
        while planned.count < count { plan(maker.kind()) }
        // Usually a transaction travels with its WATCH, but sometimes the client first waits for the reads.
        let burst = planned.prefix(random.chance(0.6) ? planned.count : count)
        planned.removeFirst(burst.count)
        sentCount += burst.count
        connection.write(burst.map { prepare($0, on: connection) })
        if stage.plan.pageSize != nil {
            if random.chance(0.06) { return connection.breakOff() }
            // Other clients and faults then have time to act while a long reply is under way.
            if random.chance(0.1) { connection.stopReading(forNanoseconds: UInt64(random.below(2_000_000_000))) }
        }
        if random.chance(0.25) { connection.stopReading(forNanoseconds: UInt64(random.below(20_000_000))) }
        if random.chance(0.15) { after(atMost: 1_000_000) { [self] in sendBurst() } }
        guard random.chance(0.1) else { return }
        after(atMost: random.chance(0.2) ? 3_000_000 : 1_000_000_000) { [sent = sentCount, self] in
            if sentCount == sent, !connection.isIdle { connection.abandon() }
        }
    }

    /// The pipeline counts as one request, so that it does not end the run.
    private func sendLongPipeline(on connection: SimulatedConnection) {
        let count = 200 + stage.random.below(200)
        while planned.count < count { plan(stage.random.chance(0.5) ? .reads : .command) }
        sentCount += 1
        stage.count(.longPipeline)
        connection.write(exchange(&planned, with: []).map { prepare($0, on: connection) })
    }

    private func after(atMost nanoseconds: Int, _ body: @escaping () -> Void) {
        stage.world.after(UInt64(stage.random.below(nanoseconds)), body)
    }

    private func connect() {
        guard let made = stage.connect() else { return }
        (connection, planned, database) = (made, [], 0)
        if stage.plan.shrinksLimits {
            // Beyond the read-ahead, only the write timeout would end the wait of a client that does not read.
            made.sendsBeforeReading = stage.plan.limits.values[.readAheadBytes] == nil && stage.random.chance(0.5)
            made.readsSlowly = stage.random.chance(0.25)
        }
        made.onReply = { [self] exchange, reply in if let exchange { take(reply, to: exchange, on: made) } }
        made.onClose = { [self] in
            connection = nil
            sendBurst()
        }
        if let count = stage.plan.packedElementsMax, !exchange(&made.listener.isConfigured, with: true) {
            let names = ["hash", "set", "zset"].map { "\($0)-max-listpack-entries" }
            let settings = (names + ["list-max-listpack-size", "stream-node-max-entries"]).flatMap {
                [$0, String(count)]
            }
            planned.append(Planned(request: .other(["config", "set"] + settings)))
        }
        for var write in unfinished.values.sorted(by: { $0.number < $1.number }) {
            write.attempts += 1
            select(write.database)
            planRetry(of: write)
        }
    }

    private func select(_ wanted: Int) {
        guard exchange(&database, with: wanted) != wanted else { return }
        planned.append(Planned(request: .other(["select", String(wanted)])))
    }

    private func plan(_ kind: RequestMaker.Kind) {
        if kind == .select { select(stage.random.below(stage.plan.keys.databaseCount)) }
        var requests = stage.maker.requests(kind, in: database).map { Planned(request: $0) }
        if kind == .sessionWrite, session == nil {
            requests = [Planned(request: .other(["kv.session", "open", "86400000"]))]
        } else if kind == .sessionWrite {
            let write = SessionWrite(
                number: stage.maker.number(),
                database: database,
                requests: requests.map(\.request)
            )
            requests[requests.count - 1].write = write
        }
        planned += requests
    }

    /// Plans another attempt, which repeats the first attempt's WATCH commands only sometimes.
    private func planRetry(of write: SessionWrite) {
        // As the manual says, only its WATCH leads the retry of a transaction without keys to the right shard.
        let needsWatch = write.requests.last?.commands.allSatisfy { $0.isSelfCopy || $0.keys.isEmpty } == true
        let (id, watchesAgain) = (stage.maker.number(), stage.random.chance(0.5) || needsWatch)
        if write.requests.count > 1 { stage.count(.retryAfterWatch) }
        for request in write.requests.dropLast() where watchesAgain {
            if case .watch(let key, _) = request { planned.append(Planned(request: .watch(key: key, transaction: id))) }
        }
        var last = write.requests[write.requests.count - 1]
        if case .transaction(let steps, _) = last { last = .transaction(steps, id: id) }
        planned.append(Planned(request: last, write: write))
    }

    private func prepare(_ next: Planned, on connection: SimulatedConnection) -> (Exchange, [[String]]) {
        var wrapper: [String] = []
        if let write = next.write, let session {
            unfinished[write.number] = write
            wrapper = ["kv.session", "do"] + [session, write.number, unfinished.keys.min() ?? 1].map { String($0) }
        }
        let exchange = Exchange(next.request, sessionWrite: next.write?.number, connection: connection.id)
        return (exchange, next.request.words(stage.plan.keys, wrapper: wrapper))
    }

    private func take(_ reply: RedisReply, to exchange: Exchange, on connection: SimulatedConnection) {
        let hasFailed = reply.isRefusal || reply.isUnknownOutcome
        if case .other(let words) = exchange.request {
            if words[0] == "kv.session", case .integer(let id) = reply {
                session = session ?? id
            } else if words[0] == "kv.session" ? !hasFailed : reply != .ok {
                stage.report(.wire, stage.history.describe(exchange))
            }
        }
        if let number = exchange.sessionWrite, let write = unfinished[number] {
            // The client sometimes acts as if it had missed the reply.
            let retries = (hasFailed || stage.random.chance(0.3)) && write.attempts < Self.attemptsMax
            if !retries { unfinished[number] = nil }
        }
        guard connection.isIdle else { return }
        guard unfinished.isEmpty, !hasFailed || stage.random.chance(0.5) else { return connection.abandon() }
        after(atMost: 1_000_000) { [self] in sendBurst() }
    }
}
