/// A Redis client that reacts to a message by reading the key that the sender wrote before it.
///
/// If the message has overtaken that write, the read can get an old value, which no order of the history explains.
final class NotifiedReader {
    private let stage: SessionStage
    private var connection: SimulatedConnection?

    init(_ stage: SessionStage) { self.stage = stage }

    /// Connects, unless the client is connected.
    func wake() { if connection?.isOpen != true { connection = stage.connect() } }

    func readWrite(before message: String) {
        guard let connection, connection.isOpen, connection.isIdle, let key = keyWritten(before: message),
            stage.plan.keys.database(of: key) == 0
        else { return }
        let read = stage.maker.wholeRead(of: key)
        stage.count(.readAfterMessage)
        connection.write([(Exchange(read, sessionWrite: nil, connection: connection.id), read.words(stage.plan.keys))])
    }

    private func keyWritten(before message: String) -> Int? {
        func publishes(_ command: ModelCommand) -> Bool { command.verb == .publish && command.arguments[1] == message }
        let exchanges = stage.history.exchanges
        guard let end = exchanges.lastIndex(where: { $0.request.commands.contains(where: publishes) }) else {
            return nil
        }
        for earlier in exchanges[...end].reversed() where earlier.connection == exchanges[end].connection {
            if let write = earlier.request.commands.last(where: { !$0.verb.isReadOnly }) { return write.keys.first }
        }
        return nil
    }
}
