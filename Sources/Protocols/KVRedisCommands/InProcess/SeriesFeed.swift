import NIOCore

/// Gives the commands of a `CommandSeries` to a session, and decides where the series ends.
///
/// A reply may hold the only copy of a removed value. A series that writes therefore runs in steps, and stops between two
/// of them if it meets a limit. The replies so far are returned, and each further command gets an error.
///
/// SENDABLE: used only on the session's event loop.
final class SeriesFeed: @unchecked Sendable {
    /// Commands that are sent together.
    private struct Step {
        var input = ByteBuffer()
        var commandCount = 0
        var mayWrite = false
    }

    /// Leaves the last step time to finish before `InProcessCommands.timeoutSeconds`.
    private static let startSecondsMax: Int64 = 20

    let collector: ReplyCollector
    private let session: RedisSession
    private let writes: Bool
    private let lastStart = NIODeadline.now() + .seconds(SeriesFeed.startSecondsMax)
    private var steps: ArraySlice<Step> = []
    private var running: Step?
    private var unansweredCount: Int
    private var answeredBytes = 0
    private var hasStopped = false

    init(_ commands: [[[UInt8]]], to session: RedisSession) {
        self.session = session
        collector = ReplyCollector(session, outputBytesMax: InProcessCommands.replyBytesMax)
        unansweredCount = commands.count
        let table = session.table
        let known = commands.map { words -> Command? in
            guard let index = words.first?.withUnsafeBytes({ table.find($0) }) else { return nil }
            return table.commands[index]
        }
        // An EXEC writes only if another command of the series does.
        writes = known.contains { $0?.flags.contains(.write) == true && $0?.name != "exec" }
        var wasShort = false
        for (words, command) in zip(commands, known) {
            let isShort = command.map { SeriesFeed.hasShortReply($0, words) } ?? false
            if steps.isEmpty || (writes && !(isShort && wasShort)) { steps.append(Step()) }
            wasShort = isShort
            var step = steps.removeLast()
            step.input.writeString("*\(words.count)\r\n")
            for word in words { word.withUnsafeBytes { step.input.writeBulk($0) } }
            step.commandCount += 1
            step.mayWrite = writes && command?.flags.contains(.readOnly) != true
            steps.append(step)
        }
        // The `WriteGuard` must know that the client has sent the later steps without seeing any error.
        for step in steps { collector.pendingInputBytes += step.input.readableBytes }
    }

    /// Whether the command is a write that returns nothing of a value.
    private static func hasShortReply(_ command: Command, _ words: [[UInt8]]) -> Bool {
        let blind: [CommandKeys.Use] = [.create, .overwrite, .insert, .update, .delete]
        guard command.flags.contains(.write), command.flags.isDisjoint(with: [.blocking, .script]),
            let use = command.keys.uses.first, blind.contains(use)
        else { return false }
        return command.keys.readingOptions.isEmpty
            || !words.contains { $0.count == 3 && String(decoding: $0, as: UTF8.self).uppercased() == "GET" }
    }

    func start() {
        collector.onSend = { [self] in session.eventLoop.execute { self.advance() } }
        session.open(on: collector)
        runNextStep()
    }

    private func advance() {
        guard let step = running, !session.isClosed, !collector.hasOverflowed, !session.reader.hasInput,
            session.replies.isEmpty, session.replies.outputBytes == 0
        else { return }
        running = nil
        unansweredCount -= step.commandCount
        answeredBytes = collector.output.readableBytes
        hasStopped = answeredBytes > InProcessCommands.replyBytesMax || NIODeadline.now() > lastStart
        runNextStep()
    }

    private func runNextStep() {
        guard !hasStopped, let step = steps.popFirst() else { return session.endInput() }
        running = step
        // A write gets as much room for its reply as it would get on a connection.
        let room = step.mayWrite ? session.shared.settings.outputBytesMax : 0
        collector.outputBytesMax = InProcessCommands.replyBytesMax + room
        collector.pendingInputBytes -= step.input.readableBytes
        session.receive(step.input)
        session.endBurst()
    }

    /// The replies once the session has closed; nil if they are too long.
    var output: [UInt8]? {
        let collected = collector.output.readableBytesView
        guard hasStopped || collector.hasOverflowed else { return Array(collected) }
        guard writes, running?.mayWrite != true else { return nil }
        let limits = "\(InProcessCommands.replyBytesMax >> 20) MiB of replies or \(Self.startSecondsMax) s"
        let line = "-ERR the command had no effect, because the request went over \(limits); ask for less\r\n"
        return Array(collected.prefix(answeredBytes)) + Array(String(repeating: line, count: unansweredCount).utf8)
    }
}
