/// A Redis client that subscribes to the clients' channel, and checks the messages that it gets.
final class SessionSubscriber {
    private let stage: SessionStage
    private let reader: NotifiedReader
    private var connection: SimulatedConnection?
    /// When the latest subscription was confirmed, in ticks of the history.
    private var confirmed: Int?
    private var deliveries: [(message: String, connection: Int, time: Int)] = []

    init(_ stage: SessionStage) { (self.stage, reader) = (stage, NotifiedReader(stage)) }

    /// Subscribes, unless the client is connected.
    func wake() {
        reader.wake()
        guard connection == nil, let made = stage.connect() else { return }
        connection = made
        made.onClose = { [self] in (connection, confirmed) = (nil, nil) }
        made.onReply = { [self] exchange, reply in
            guard exchange == nil else {
                if reply.isRefusal { made.abandon() } else { confirmed = stage.history.tick() }
                return
            }
            stage.count(.message)
            deliveries.append((reply.element(2).description, made.id, stage.history.tick()))
            reader.readWrite(before: reply.element(2).description)
        }
        let words = ["subscribe", RequestMaker.channel]
        made.write([(Exchange(.other(words), sessionWrite: nil, connection: made.id), [words])])
    }

    /// Checks the messages, and notes in the history that a request had taken effect when its message arrived.
    func check() throws {
        var senders: [String: (exchange: Exchange, step: Int)] = [:]
        for exchange in stage.history.exchanges {
            for (index, step) in exchange.request.steps.enumerated() {
                for command in step.commands where command.verb == .publish {
                    senders[command.arguments[1]] = (exchange, index)
                }
            }
        }
        var received: Set<String> = []
        var lastArrivals: [[Int]: (arrived: Int, step: Int)] = [:]
        for (message, subscription, time) in deliveries {
            guard let (exchange, step) = senders[message] else { throw violation("nobody sent \(message)", nil) }
            guard received.insert(message).inserted else { throw violation("\(message) arrived twice", exchange) }
            // It is not known which attempt of a session write has sent the message.
            guard exchange.sessionWrite == nil else { continue }
            guard hasTakenEffect(exchange, step) != false else { throw violation("\(message) arrived", exchange) }
            if exchange.reply?.errorLine == nil, exchange.reply != nil {
                exchange.answered = min(exchange.answered, time)
            }
            // A script with an unknown outcome may run at the leader after the connection's later requests.
            if exchange.reply?.isUnknownOutcome != false, exchange.request.steps.contains(where: \.isScript) {
                continue
            }
            let place = (exchange.arrived, step)
            guard lastArrivals.updateValue(place, forKey: [subscription, exchange.connection]) ?? (0, 0) < place else {
                throw violation("\(message) arrived after a later message", exchange)
            }
        }
        // Faults may lose messages, because messages are not stored.
        guard !stage.plan.hasFaults, !stage.plan.splitsShards, let confirmed else { return }
        for (message, (exchange, step)) in senders.sorted(by: { $0.key < $1.key })
        where exchange.arrived > confirmed && hasTakenEffect(exchange, step) == true && !received.contains(message) {
            throw violation("\(message) never arrived", exchange)
        }
    }

    /// Whether a step of the exchange has taken effect; nil if that is not known.
    private func hasTakenEffect(_ exchange: Exchange, _ step: Int) -> Bool? {
        guard exchange.sessionWrite == nil, var reply = exchange.reply, !reply.isUnknownOutcome else { return nil }
        if case .transaction = exchange.request { reply = reply.element(step) }
        // A script publishes with its last command, after which it may raise this error.
        return reply != .null && reply.errorLine?.contains(ModelStep.purposefulError) != false
    }

    private func violation(_ problem: String, _ exchange: Exchange?) -> SimulationViolation {
        SessionInvariant.messages.violation(problem + (exchange.map { ": \(stage.history.describe($0))" } ?? ""))
    }
}
