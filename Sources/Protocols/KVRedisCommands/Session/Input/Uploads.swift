import KVAccess
import KVBase
import KVRedisFormat
import KVRequests
import KVService
import NIOCore

/// A string's long value, of which only the length has arrived.
struct AnnouncedValue {
    let length: Int
    let place: ArgumentRoute.ValuePlace
    /// Set if the argument is a DUMP payload, of which only the string is stored.
    var payload: StringPayloadReader?
    /// The command up to the value, which is empty here; it has enough arguments for the checks of permissions.
    private(set) var command: CommandQueue.Queued
    /// The number of arguments of the writing command, from its name on.
    let argumentCount: Int

    init(length: Int, _ place: ArgumentRoute.ValuePlace, after words: CommandQueue.Queued, argumentsAfter: Int) {
        (self.length, self.place, command) = (length, place, words)
        command.append([])
        argumentCount = command.ranges.count + argumentsAfter - place.namePosition
    }

    /// Makes an MSETEX count only the pairs that it has so far.
    mutating func correctPairCount() {
        let digits = String((command.ranges.count - place.namePosition - 2) / 2).utf8
        command.ranges[place.namePosition + 1] = ArgumentRange(offset: command.bytes.count, count: digits.count)
        command.bytes += digits
    }
}

/// Begins a client's uploads, and keeps them until their commands are answered.
///
/// Releasing an upload removes its temporary key.
struct Uploads: CommandHandlers {
    struct State {
        /// The secret in this client's references; 0 before its first upload.
        fileprivate var owner: UInt64 = 0
        fileprivate var count: UInt64 = 0
        /// Each upload with the sequence number of its command; nil while the command waits for EXEC.
        fileprivate var held: [(upload: ValueUpload, sequence: UInt64?)]?
        fileprivate var payload: LongPayload?
    }

    enum Beginning {
        case admitted(IncomingValue)
        /// The client has got an error, and the rest of its command must be skipped.
        case refused
        /// Earlier commands or a pause must end first.
        case waits
    }

    let session: RedisSession
    private var state: State {
        get { session.uploadsState }
        nonmutating _modify { yield &session.uploadsState }
    }

    /// Whether a command with an uploaded value is queued or unanswered.
    @inline(__always)
    var areHeld: Bool { session.uploadsState.held != nil }

    /// The length of the value that an argument stands for; nil if the argument is not a reference of this client.
    func length(ofReference argument: UnsafeRawBufferPointer) -> Int? { upload(ofReference: argument)?.length }

    func upload(ofReference argument: UnsafeRawBufferPointer) -> ValueUpload? {
        guard areHeld, UploadedValue(argument) != nil else { return nil }
        return state.held?.first { $0.upload.reference.elementsEqual(argument) }?.upload
    }

    /// Checks everything that can be known before the value arrives, so that a refused command stores nothing.
    ///
    /// The dispatcher checks the whole command again.
    func begin(_ announced: AnnouncedValue) -> Beginning {
        guard !session.pipeline.holdsCommands, session.databases.settleSelection() else { return .waits }
        // A stored value could expire while its command waits for a long reply, so it stays in the input if possible.
        let mayWaitLong = session.pipeline.hasReadsInFlight || session.sequencer.isActive
        if mayWaitLong, session.readAhead.hasRoom { return .waits }
        var (announced, beginning) = (announced, Beginning.waits)
        if shared.table.commands[announced.place.command].name == "msetex" { announced.correctPairCount() }
        announced.command.withArguments { arguments in
            if let isRefused = session.dispatcher.restrainUpload(announced, arguments) {
                beginning = isRefused ? .refused : .waits
                return
            }
            do throws(RESPError) {
                beginning = .admitted(try open(announced, arguments))
            } catch {
                session.dispatcher.rejectUnread(announced.place.command, announced.command, error)
                beginning = .refused
            }
        }
        return beginning
    }

    private func open(_ announced: AnnouncedValue, _ arguments: Arguments) throws(RESPError) -> IncomingValue {
        let (place, command) = (announced.place, shared.table.commands[announced.place.command])
        guard command.accepts(argumentCount: announced.argumentCount) else { throw .wrongArity(command.name) }
        let inner = arguments.dropping(place.namePosition)
        if Set(try command.keyIndices(in: inner).map { Slot(key: inner[$0]) }).count > 1 { try requireSpanning() }
        let key = session.databases.selectedAfterQueue.stored(arguments[place.keyPosition])
        try requireLength(ofKey: key)
        while state.owner == 0 { state.owner = shared.settings.random() }
        state.count += 1
        let (owner, number, timer) = (state.owner, state.count, loop.timer)
        let opened = key.withUnsafeBytes { key in
            Result { () throws(ServiceError) in
                try ValueUpload(for: key, in: service, owner: owner, number: number, timer: timer)
            }
        }
        switch opened {
        case .failure(let error):
            shared.reject(error)
            session.auditor.noteDenial(.key, of: place.command)
            throw RESPError(error)
        case .success(let upload):
            // The options follow the value, and IFEQ needs a value that fits into its request.
            let mayCompare = command.name == "set" && announced.argumentCount >= 5
            let value = IncomingValue(
                upload,
                length: announced.length,
                payload: announced.payload,
                pageSize: shared.limits.strings.pageSize,
                keepsCopy: mayCompare && announced.length <= shared.limits.valueBytesMax
            )
            if shared.settings.isRedirecting { key.withUnsafeBytes { value.awaitLeadership(of: $0, for: session) } }
            return value
        }
    }

    /// Makes the uploads' references valid, and keeps the uploads unless `execute` returns false.
    func lend(_ uploads: [ValueUpload], to execute: () -> Bool) -> Bool {
        let sequence = session.transaction.isOpen ? nil : session.replies.tail
        hold((state.held ?? []) + uploads.map { ($0, sequence) })
        if execute() { return true }
        hold(Array((state.held ?? []).dropLast(uploads.count)))
        return false
    }

    /// The payload of the RESTORE that is being dispatched, if its argument is only a placeholder.
    var lentPayload: LongPayload? { session.uploadsState.payload }

    func lend(_ payload: LongPayload, to execute: () -> Bool) -> Bool {
        state.payload = payload
        defer { state.payload = nil }
        return execute()
    }

    /// Ties the uploads of the queued commands to the command that is ending their transaction.
    @inline(never)
    func noteEndOfTransaction() {
        state.held = state.held?.map { ($0.upload, $0.sequence ?? session.replies.tail) }
    }

    @inline(never)
    func releaseAnswered() {
        let firstDue = session.replies.isEmpty ? .max : session.replies.head
        hold((state.held ?? []).filter { $0.sequence.map { $0 >= firstDue } ?? true })
    }

    func releaseAll() { hold([]) }

    private func hold(_ uploads: [(upload: ValueUpload, sequence: UInt64?)]) {
        batch.strings?.uploadOwner = uploads.isEmpty ? 0 : session.uploadsState.owner
        // Release the others only after the access to the state has ended, because that sends requests.
        withExtendedLifetime(exchange(&state.held, with: uploads.isEmpty ? nil : uploads)) {}
    }
}
