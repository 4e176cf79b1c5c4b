import KVAccess
import KVBase
import KVRedisFormat
import KVRequests
import KVService

/// Reads the rest of a command that has a long argument, and runs it.
///
/// A string's long value leaves the input as it arrives, and goes to an upload. The command then runs with the upload's
/// reference in place of the value. The payload of a large collection goes to a `LongPayload`. Other long
/// arguments stay in the input.
final class LongCommand {
    enum Progress {
        /// The command has run, or was refused; the parser is ready for the bytes that follow.
        case ended
        case needsInput
        /// The reader must pause, and try again in a later turn.
        case waits
        case malformed(String)
    }

    /// The arguments that have left the input; the parser has those that follow.
    private var words = CommandQueue.Queued(index: 0, bytes: [], ranges: [])
    /// The value that is arriving, and the number of arguments after it.
    private var incoming: (value: IncomingValue, argumentsAfter: Int)?
    private var uploads: [ValueUpload] = []
    private var payload: LongPayload?
    /// While the payload arrives: its length, and the number of arguments after it.
    private var awaited: (length: Int, argumentsAfter: Int)?
    /// The value of a SET whose options are not known yet, and the position of the command's name.
    private var copy: (bytes: [UInt8], namePosition: Int)?

    /// The memory that the command holds outside the input.
    var byteCount: Int {
        let valueBytes = incoming?.value.byteCount ?? payload?.byteCount ?? 0
        return words.bytes.count + valueBytes + (copy?.bytes.count ?? 0)
    }

    /// The part of the command that has left the input.
    var begun: UnreadCommands.Begun {
        var begun = UnreadCommands.Begun(words: words, gap: incoming.map { ($0.value.unreadBytes, $0.argumentsAfter) })
        if let awaited, let payload { begun.gap = (awaited.length + 2 - payload.byteCount, awaited.argumentsAfter) }
        if begun.gap != nil { begun.words.append([]) }
        return begun
    }

    /// Stops storing the value that is arriving.
    func cancel() { incoming?.value.upload.cancel() }

    /// Continues with `all`, which begins at the first byte that no earlier call has consumed.
    func read(
        _ all: UnsafeRawBufferPointer,
        with parser: inout RequestParser,
        for session: RedisSession
    ) -> (consumed: Int, progress: Progress) {
        var consumed = 0
        while true {
            let bytes = UnsafeRawBufferPointer(rebasing: all[consumed...])
            let (count, progress) =
                if incoming != nil {
                    readValue(bytes, &parser, session)
                } else if awaited != nil {
                    readPayload(bytes, &parser)
                } else {
                    readArguments(bytes, &parser, session)
                }
            consumed += count
            if let progress { return (consumed, progress) }
        }
    }

    private func readValue(
        _ bytes: UnsafeRawBufferPointer,
        _ parser: inout RequestParser,
        _ session: RedisSession
    ) -> (Int, Progress?) {
        guard let (value, argumentsAfter) = incoming else { preconditionFailure("no value is arriving") }
        let (count, status) = value.take(bytes, for: session)
        switch status {
        case .needsInput: return (count, .needsInput)
        case .waits: return (count, .waits)
        case .lacksLineEnd: return (count, .malformed(RequestParser.lacksLineEnd))
        case .failed(let error):
            let moved = session.replies.moved(error)
            if moved == nil { session.shared.reject(error) }
            session.dispatcher.rejectUnread(words.index, words, RESPError(moved ?? error), cause: error)
            parser.skip(bytes: value.unreadBytes, arguments: argumentsAfter)
            return (count, .ended)
        case .stored:
            words.append(value.upload.reference)
            uploads.append(value.upload)
            if let bytes = value.copy { copy?.bytes = bytes }
            incoming = nil
            parser.expect(arguments: argumentsAfter)
            return (count, nil)
        }
    }

    private func readPayload(_ bytes: UnsafeRawBufferPointer, _ parser: inout RequestParser) -> (Int, Progress?) {
        guard let payload, let (length, argumentsAfter) = awaited else { preconditionFailure("no payload is arriving") }
        let count = min(bytes.count, length - payload.byteCount)
        payload.append(UnsafeRawBufferPointer(rebasing: bytes[..<count]))
        guard bytes.count >= count + 2 else { return (count, .needsInput) }
        guard bytes[count...].starts(with: "\r\n".utf8) else { return (count, .malformed(RequestParser.lacksLineEnd)) }
        words.append([])
        awaited = nil
        parser.expect(arguments: argumentsAfter)
        return (count + 2, nil)
    }

    private func readArguments(
        _ bytes: UnsafeRawBufferPointer,
        _ parser: inout RequestParser,
        _ session: RedisSession
    ) -> (Int, Progress?) {
        var step = parser.parseArguments(bytes, after: words.bytes.count)
        while case .longArgument(let argument) = step {
            var route = route(argument, bytes, parser, session)
            if case .payload(let place, let otherwise) = route {
                let head = UnsafeRawBufferPointer(rebasing: bytes[argument.start...])
                guard head.count >= StringPayloadReader.headBytesMax else { return (0, .needsInput) }
                route = otherwise
                if let payload = StringPayloadReader(head: head, byteCount: argument.length) {
                    if let reason = RestoreLimits(session.shared).refusal(ofStringLength: payload.length) {
                        route = .refuse(reason)
                    } else if session.service.stringPolicy.prefersUpload(of: payload, byteCount: argument.length) {
                        return beginUpload(of: argument, holding: payload, at: place, bytes, &parser, session)
                    }
                } else if LongPayload.holdsCollection(head), place.namePosition == 0, !session.transaction.isOpen,
                    argument.length
                        > RestoreLimits(session.shared).wholeCollectionBytesMax(session.service.stringPolicy)
                {
                    return beginPayload(argument, at: place, bytes, &parser, session)
                }
            }
            switch route {
            case .buffer, .payload: step = parser.take(argument, in: bytes, after: words.bytes.count)
            case .refuse(let reason): step = .oversized(reason)
            case .upload(let place): return beginUpload(of: argument, at: place, bytes, &parser, session)
            }
        }
        switch step {
        case .incomplete: return (0, .needsInput)
        case .malformed(let text): return (0, .malformed(text))
        case .oversized(let reason):
            var reach = CommandReach.all
            joined(bytes, parser).withArguments {
                if $0.count > 0 { reach = CommandReach(beginningWith: $0, session.table) }
            }
            guard session.dispatcher.refuseOversized(reason, reach) else { return (0, .waits) }
            parser.skipCommand()
            return (0, .ended)
        case .command(let size):
            guard run(bytes, parser, session) else { return (0, .waits) }
            parser.reset()
            return (size, .ended)
        case .inlineCommand, .skipped, .longArgument: preconditionFailure("the parser has left its command")
        }
    }

    private func route(
        _ argument: LongArgument,
        _ bytes: UnsafeRawBufferPointer,
        _ parser: borrowing RequestParser,
        _ session: RedisSession
    ) -> ArgumentRoute {
        var head: [[UInt8]] = []
        func add(_ arguments: Arguments) {
            let count = min(arguments.count, ArgumentRoute.headCount - head.count)
            head += (0..<count).map { Array(arguments[$0].prefix(64)) }
        }
        words.withArguments(add)
        parser.withArguments(in: bytes, add)
        // Before a login, the limit on buffered input ends the connection.
        let policy = session.service.isLocked ? nil : session.service.stringPolicy
        let position = words.ranges.count + parser.parsedCount
        return ArgumentRoute(length: argument.length, at: position, after: head, session.shared, policy: policy)
    }

    /// The words so far, followed by those in the parser.
    private func joined(_ bytes: UnsafeRawBufferPointer, _ parser: borrowing RequestParser) -> CommandQueue.Queued {
        var all = words
        parser.withArguments(in: bytes) { for index in 0..<$0.count { all.append($0[index]) } }
        return all
    }

    private func beginUpload(
        of argument: LongArgument,
        holding payload: StringPayloadReader? = nil,
        at place: ArgumentRoute.ValuePlace,
        _ bytes: UnsafeRawBufferPointer,
        _ parser: inout RequestParser,
        _ session: RedisSession
    ) -> (Int, Progress?) {
        let (before, argumentsAfter) = (joined(bytes, parser), parser.unparsedCount - 1)
        var announced = AnnouncedValue(length: argument.length, place, after: before, argumentsAfter: argumentsAfter)
        announced.payload = payload
        switch session.uploads.begin(announced) {
        case .waits: return (0, .waits)
        case .refused:
            parser.skipCommand()
            return (0, .ended)
        case .admitted(let value):
            (words, incoming) = (before, (value, argumentsAfter))
            words.index = place.command
            if value.copy != nil { copy = ([], place.namePosition) }
            return (argument.start, nil)
        }
    }

    /// Checks everything that can be known before a collection's payload arrives, so that a refusal takes no memory.
    private func beginPayload(
        _ argument: LongArgument,
        at place: ArgumentRoute.ValuePlace,
        _ bytes: UnsafeRawBufferPointer,
        _ parser: inout RequestParser,
        _ session: RedisSession
    ) -> (Int, Progress?) {
        guard !session.pipeline.holdsCommands, session.databases.settleSelection() else { return (0, .waits) }
        let (before, argumentsAfter) = (joined(bytes, parser), parser.unparsedCount - 1)
        let announced = AnnouncedValue(length: argument.length, place, after: before, argumentsAfter: argumentsAfter)
        var isRefused: Bool?
        announced.command.withArguments { isRefused = session.dispatcher.restrainUpload(announced, $0) }
        guard isRefused != false else { return (0, .waits) }
        if isRefused == nil {
            do throws(ServiceError) {
                try PayloadMemory.requireLength(argument.length)
                try PayloadMemory(session.shared).requireRoom(for: argument.length)
                (words, payload, awaited) = (before, LongPayload(), (argument.length, argumentsAfter))
                return (argument.start, nil)
            } catch {
                session.shared.reject(error)
                session.dispatcher.rejectUnread(place.command, before, RESPError(error), cause: error)
            }
        }
        parser.skipCommand()
        return (0, .ended)
    }

    /// Returns false if the command must wait.
    private func run(
        _ bytes: UnsafeRawBufferPointer,
        _ parser: borrowing RequestParser,
        _ session: RedisSession
    ) -> Bool {
        guard !uploads.isEmpty || payload != nil else {
            return parser.withArguments(in: bytes, session.dispatcher.execute) ?? true
        }
        var (command, isTaken) = (joined(bytes, parser), false)
        if let (value, name) = copy, Self.compares(command, namedAt: name) {
            command.ranges[name + 2] = ArgumentRange(offset: command.bytes.count, count: value.count)
            command.bytes += value
        }
        command.withArguments { arguments in
            func execute() -> Bool { session.dispatcher.execute(arguments) }
            isTaken =
                payload.map { session.uploads.lend($0, to: execute) } ?? session.uploads.lend(uploads, to: execute)
        }
        return isTaken
    }

    /// Whether a SET has an option such as IFEQ, with which it cannot take over an upload.
    private static func compares(_ command: CommandQueue.Queued, namedAt position: Int) -> Bool {
        var options: WriteOptions?
        command.withArguments { options = try? WriteOptions($0.dropping(position), from: 3, of: .set) }
        return options?.comparison != nil
    }
}
