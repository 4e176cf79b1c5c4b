/// A client's request, which consists of one or several commands.
enum ClientRequest {
    case step(ModelStep)
    /// MULTI, the steps and EXEC.
    case transaction([ModelStep], id: Int)
    case watch(key: Int, transaction: Int)
    /// A command that does not use the data, such as SELECT.
    case other([String])

    var steps: [ModelStep] {
        switch self {
        case .step(let step): [step]
        case .transaction(let steps, _): steps
        case .watch, .other: []
        }
    }

    var commands: [ModelCommand] { steps.flatMap(\.commands) }

    /// The keys of the wanted commands, as far as the node knows them in advance; a script may declare only its first.
    func declaredKeys(where isWanted: (ModelCommand) -> Bool) -> [Int] {
        steps.flatMap { step -> [Int] in
            guard let first = step.commands.first, isWanted(first), first.verb.namesKeys else { return [] }
            return if case .script = step { [first.keys[0]] } else { first.keys }
        }
    }
}

/// One attempt at a request, as seen at the node's end of the connection.
///
/// Times there are closer together than at the client, so they allow fewer orders.
final class Exchange {
    let request: ClientRequest
    /// Identifies a write in a session; all its attempts have the same number.
    let sessionWrite: Int?
    let connection: Int
    /// When the node got the request's last byte, and when it sent the reply's last byte, in ticks of the history.
    var arrived = Int.max
    var answered = Int.max
    var reply: RedisReply?
    /// When the client began to send, in nanoseconds.
    fileprivate(set) var sentAt: UInt64 = 0
    /// When the client read the reply.
    var readAt = UInt64.max
    var sent: [(words: [String], bytes: Int)] = []
    /// The connection's WATCH commands since its last EXEC, including this request.
    var watchedCount = 0
    /// The errors that the commands of a transaction got instead of QUEUED.
    var queueingRefusals: [RedisReply] = []
    /// Whether the client had closed the connection when the node replied.
    var wasAbandoned = false
    /// Identifies the node's listener.
    var listener: ObjectIdentifier?
    /// Whether the client closed the connection before the reply, in a run without faults.
    var isLeftBehind = false
    /// If set, the request's refusal has a cause only if the request would have used more data than this.
    var dataBytesMin: Int?

    init(_ request: ClientRequest, sessionWrite: Int?, connection: Int) {
        (self.request, self.sessionWrite, self.connection) = (request, sessionWrite, connection)
    }
}

/// The requests that reached a node; it divides them into the events that the manual promises to be atomic.
final class SessionHistory {
    /// How much earlier and later than its time a key may expire, in nanoseconds.
    private static let expirySlack: (early: UInt64, late: UInt64) = (2_000_000, 50_000_000)
    /// How long DBSIZE may count a key that has expired, according to the manual.
    private static let countedNanoseconds: UInt64 = 100_000_000

    /// All requests, including those that never arrived whole.
    private(set) var sent: [Exchange] = []
    private(set) var exchanges: [Exchange] = []
    /// The time of each tick, in nanoseconds.
    private var times: [UInt64] = [0]
    private let now: () -> UInt64
    private let keys: SessionKeys

    init(_ keys: SessionKeys, now: @escaping () -> UInt64) { (self.keys, self.now) = (keys, now) }

    func tick() -> Int {
        times.append(now())
        return times.count - 1
    }

    /// The time of a tick; the present if the tick has not happened.
    func time(of tick: Int) -> UInt64 { tick < times.count ? times[tick] : now() }

    func send(_ exchange: Exchange) {
        exchange.sentAt = now()
        sent.append(exchange)
    }

    func arrive(_ exchange: Exchange) {
        exchange.arrived = tick()
        exchanges.append(exchange)
    }

    func spansGroups(_ request: ClientRequest) -> Bool {
        keys.spansGroups(NumberSet(numbers: request.commands.flatMap(\.keys)))
    }

    /// Judges all replies; returns false if the search gave up.
    ///
    /// `mayForget` tells whether a shard may have lost its memory of removed keys within a span of time.
    /// - Throws: `SimulationViolation` if no order of the requests explains their replies.
    func check(printsAll: Bool, mayForget: (ClosedRange<UInt64>) -> Bool) throws -> Bool {
        printAll(if: printsAll)
        var search = OrderSearch(events(mayForget) + exchanges.indices.compactMap { refusal(of: $0) ?? expiry(of: $0) })
        switch search.run(from: ModelState(keyCount: keys.count)) {
        case .explained: return true
        case .impossible(let event, let state): throw SessionInvariant.replies.violation(report(event, state))
        case .undecided(let event, let state):
            if printsAll { print("the search gave up: \(report(event, state))") }
            return false
        }
    }

    private func events(_ mayForget: (ClosedRange<UInt64>) -> Bool) -> [OrderSearch.Event] {
        var attempts: [Int: Int] = [:]
        var executed: Set<Int> = []
        var watches: [Int: [Exchange]] = [:]
        for exchange in exchanges where exchange.reply?.isRefusal != true {
            if let write = exchange.sessionWrite { attempts[write, default: 0] += 1 }
            if case .transaction(_, let id) = exchange.request { executed.insert(id) }
        }
        return exchanges.enumerated().flatMap { index, exchange -> [OrderSearch.Event] in
            var models: [ModelEvent]
            switch exchange.request {
            case .other: return []
            case .watch(let key, let id):
                watches[id, default: []].append(exchange)
                guard executed.contains(id), exchange.reply == .ok else { return [] }
                let action = ModelEvent.Action.watch(key: key, transaction: id)
                models = [ModelEvent(action: action, reply: .ok, keys: NumberSet(numbers: [key]), writtenKeys: [])]
            case .transaction(let steps, let id):
                // A WATCH can arrive after its connection has closed, which ends the transaction's exchange.
                let forgets = watches[id]?.first.map {
                    mayForget(time(of: $0.arrived)...time(of: max($0.arrived, exchange.answered)))
                }
                models = transaction(steps, id: id, exchange, watches: watches[id] ?? [], mayForget: forgets == true)
            case .step(.command(let command)) where command.verb.isBlocking:
                models = blocking(command, exchange.reply, request: index)
            case .step(.command(let command)) where command.verb == .dbsize && mayMeetLocks(exchange): return []
            case .step(let step): models = parts(of: step, exchange.reply, request: index)
            }
            let retried = exchange.sessionWrite.flatMap { attempts[$0, default: 0] > 1 ? $0 : nil }
            for position in models.indices where retried != nil {
                // Attempts must conflict with each other, even if they only read.
                (models[position].retried, models[position].writtenKeys) = (retried, models[position].keys)
            }
            return models.filter { $0.reply != nil || !$0.writtenKeys.isEmpty }.map { place($0, exchange, index) }
        }
    }

    private func refusal(of index: Int) -> OrderSearch.Event? {
        let exchange = exchanges[index]
        guard let bytes = exchange.dataBytesMin else { return nil }
        // EXEC reads each watched key to compare its version.
        let checks = watchedKeys(of: exchange.request).map { ModelCommand(.type, [$0]) }
        let commands = checks + exchange.request.commands
        var placed = place(event(.refusal(commands, dataBytesMin: bytes), commands, .ok), exchange, index)
        (placed.model.writtenKeys, placed.scopes) = ([], [])
        return placed
    }

    private func watchedKeys(of request: ClientRequest) -> [Int] {
        guard case .transaction(_, let id) = request else { return [] }
        return exchanges.compactMap { if case .watch(let key, id) = $0.request { key } else { nil } }
    }

    private func expiry(of index: Int) -> OrderSearch.Event? {
        let exchange = exchanges[index]
        let isCertain = exchange.reply == .integer(1)
        guard let command = exchange.request.commands.first, command.verb == .pexpire,
            isCertain || exchange.reply?.isUnknownOutcome != false, let milliseconds = UInt64(command.arguments[0])
        else { return nil }
        let earliest = time(of: exchange.arrived) + milliseconds * 1_000_000 - Self.expirySlack.early
        let latest = time(of: exchange.answered) + milliseconds * 1_000_000 + Self.expirySlack.late
        var placed = place(event(.expiry(command), [command], isCertain ? .ok : nil), exchange, index)
        // An expiry belongs to no connection.
        (placed.connection, placed.scopes) = (-1, [])
        placed.arrived = times.lastIndex { $0 < earliest } ?? 0
        let due = times.firstIndex { $0 > latest } ?? times.count
        // Only DBSIZE may still see the key after that.
        let nextUse = exchanges.first { other in
            other.arrived >= due && other.reply?.isRefusal != true
                && other.request.commands.contains { $0.verb != .dbsize && $0.keys.contains(command.keys[0]) }
        }
        let uncounted = times.firstIndex { $0 > latest + Self.countedNanoseconds } ?? times.count
        placed.answered = min(uncounted, nextUse?.answered ?? .max)
        placed.followers = exchanges.indices.filter { other in
            let arrived = exchanges[other].arrived
            return arrived >= nextUse?.arrived ?? .max && arrived < placed.answered
                && exchanges[other].request.commands.first?.verb != .dbsize
        }
        return placed
    }

    /// Whether a write across groups may be half applied during a request; as the manual says, listings can see that.
    private func mayMeetLocks(_ exchange: Exchange) -> Bool {
        exchanges.contains { other in
            let commands = other.request.commands
            let isUnfinished = other.answered > exchange.arrived && other.connection != exchange.connection
            return other.arrived < exchange.answered && (isUnfinished || other.reply?.isUnknownOutcome != false)
                && commands.contains { !$0.verb.isReadOnly && $0.verb.namesKeys }
                && keys.maySpanGroups(commands.flatMap(\.keys))
        }
    }

    private func place(_ model: ModelEvent, _ exchange: Exchange, _ index: Int) -> OrderSearch.Event {
        let isBarrier =
            switch exchange.request {
            case .step(.script): true
            case .step(.command(let command)) where !command.verb.namesKeys: true
            default: keys.spansGroups(model.keys)
            }
        return OrderSearch.Event(
            model: model,
            request: index,
            connection: exchange.connection,
            scopes: isBarrier ? .all : keys.scopes(of: model.keys),
            arrived: exchange.arrived,
            answered: exchange.answered,
            overwriters: exchange.isLeftBehind ? overwriters(of: model, in: exchange) : []
        )
    }

    /// The acknowledged writes to an event's keys that reached the node after the event's connection had closed.
    private func overwriters(of model: ModelEvent, in left: Exchange) -> [Int] {
        let keys = left.request.declaredKeys { !$0.neverHasEffect && !$0.verb.isBlocking }.filter(model.writtenKeys.has)
        return exchanges.indices.filter { index in
            let later = exchanges[index]
            return later.listener == left.listener && later.arrived > left.answered && later.reply != nil
                && later.reply?.errorLine == nil
                && later.request.declaredKeys { !$0.neverHasEffect }.contains(where: keys.contains)
        }
    }

    private func event(_ action: ModelEvent.Action, _ commands: [ModelCommand], _ reply: RedisReply?) -> ModelEvent {
        ModelEvent(
            action: action,
            reply: reply?.isUnknownOutcome == true ? nil : reply,
            keys: NumberSet(numbers: commands.flatMap(\.keys)),
            writtenKeys: NumberSet(numbers: commands.filter { !$0.verb.isReadOnly }.flatMap(\.keys))
        )
    }

    private func event(_ command: ModelCommand, _ reply: RedisReply?) -> ModelEvent {
        event(.step(.command(command)), [command], reply)
    }

    private func transaction(
        _ steps: [ModelStep],
        id: Int,
        _ exchange: Exchange,
        watches: [Exchange],
        mayForget: Bool
    ) -> [ModelEvent] {
        var reply = exchange.reply
        guard reply?.isRefusal != true else { return [] }
        if let replies = reply?.elements, replies.count == steps.count {
            // A transaction that only reads has changed nothing, wherever its reply has the error.
            let onlyReads = exchange.request.commands.allSatisfy(\.neverHasEffect)
            if onlyReads, replies.contains(where: \.isAtLimit) { return [] }
            reply = .array(zip(steps, replies).map { $0.canonical($1) })
        }
        let mayAbort = watches.contains { $0.reply != .ok }
        let action = ModelEvent.Action.transaction(steps, id: id, mayAbort: mayAbort, mayForget: mayForget)
        var whole = event(action, steps.flatMap(\.commands), reply)
        for watch in watches {
            if case .watch(let key, _) = watch.request { whole.keys.formUnion(NumberSet(numbers: [key])) }
        }
        return [whole]
    }

    private func parts(of step: ModelStep, _ reply: RedisReply?, request: Int) -> [ModelEvent] {
        guard reply?.isRefusal != true else { return [] }
        guard case .command(let command) = step, case let parts = keys.atomicParts(of: command), parts.count > 1 else {
            return [event(.step(step), step.commands, reply.map { $0.isUnknownOutcome ? $0 : step.canonical($0) })]
        }
        return parts.map { positions in
            let values = command.verb == .mset ? positions.map { command.arguments[$0] } : []
            let part = ModelCommand(command.verb, positions.map { command.keys[$0] }, values)
            guard let reply, !reply.isUnknownOutcome else { return event(part, nil) }
            switch reply {
            case .integer: return event(.share(part, request: request, count: parts.count), [part], reply)
            case .array: return event(part, .array(positions.map(reply.element)))
            default: return event(part, reply)
            }
        }
    }

    /// A blocking command is a plain pop at some instant, after each key that it passed over has been empty.
    private func blocking(_ command: ModelCommand, _ reply: RedisReply?, request: Int) -> [ModelEvent] {
        let isMove = command.verb == .blmove
        let sources = isMove ? [command.keys[0]] : command.keys
        let pops =
            isMove
            ? [ModelCommand(.lmove, command.keys)]
            : sources.map { ModelCommand(command.verb == .blpop ? .lpop : .zpopmin, [$0]) }
        let empty = sources.map { event(ModelCommand(command.verb == .bzpopmin ? .zcard : .llen, [$0]), .integer(0)) }
        guard let reply, !reply.isRefusal, !reply.isUnknownOutcome else {
            guard !isMove else { return [event(pops[0], nil)] }
            return [event(.lostPop(pops, request: request), pops, nil), event(.putBack(request: request), pops, nil)]
        }
        if reply == .null { return empty }
        if pops.count > 1, reply.errorLine?.hasPrefix("WRONGTYPE") == true { return [] }
        guard let words = reply.elements,
            let served = sources.firstIndex(where: { keys.names[$0] == words.first?.text })
        else { return [event(pops[0], pops[0].canonical(reply))] }
        let element = command.verb == .blpop ? reply.element(1) : .array(Array(words.dropFirst()))
        return empty[..<served] + [event(pops[served], element)]
    }

    // MARK: Reports

    func printAll(if isWanted: Bool) {
        for exchange in exchanges where isWanted {
            let span = [exchange.arrived, exchange.answered].map { time(of: $0) / 1_000_000 }
            print("\(span[0]) to \(span[1]) ms \(describe(exchange))")
        }
    }

    private func report(_ stuck: OrderSearch.Event, _ state: ModelState) -> String {
        let exchange = exchanges[stuck.request]
        let related = exchanges.filter { other in
            var used = other.request.commands.flatMap(\.keys)
            if case .watch(let key, _) = other.request { used = [key] }
            return other.arrived <= exchange.answered && NumberSet(numbers: used).overlaps(stuck.model.keys)
        }
        let values = (0..<keys.count).filter(stuck.model.keys.has).map {
            "\(keys.label(of: $0)) = \("\(state.store.entries[$0].value)".prefix(2_000))"
        }
        let lines =
            ["no order explains \(describe(exchange))", "the model had:"] + values + ["the keys' last requests:"]
        return (lines + related.suffix(20).map(describe)).joined(separator: "\n")
    }

    func describe(_ exchange: Exchange) -> String {
        func text(_ command: ModelCommand) -> String {
            let named = command.verb.namesKeys ? command.keys.map(keys.label) : []
            return ([command.verb.rawValue] + named + command.arguments.map(ShortForm.abridged)).joined(separator: " ")
        }
        let steps = exchange.request.steps.map { step in
            guard case .script(let commands, let fails) = step else { return text(step.commands[0]) }
            return "script(\(commands.map(text).joined(separator: "; "))\(fails ? "; error" : ""))"
        }
        let request =
            switch exchange.request {
            case .step: steps[0]
            case .transaction(_, let id): "multi#\(id)(\(steps.joined(separator: "; ")))"
            case .watch(let key, let id): "watch#\(id) \(keys.label(of: key))"
            case .other(let words): words.joined(separator: " ")
            }
        let session = exchange.sessionWrite.map { " as session write \($0)" } ?? ""
        return "[\(exchange.arrived)-\(exchange.answered)] connection \(exchange.connection): \(request)\(session) → "
            + (exchange.reply?.description ?? "no reply")
    }
}
