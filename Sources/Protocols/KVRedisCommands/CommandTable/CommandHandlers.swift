import KVBase
import KVRequests
import KVTelemetry
import NIOCore

/// The handlers of one group of commands.
///
/// A handler parses its arguments, and then does one of three things:
///
/// - It adds requests to `batch`, with a tag from `expect`.
/// - It answers immediately with `reply`.
/// - It takes a slot with `expectCustom`, and answers later with `finish` or `fail`. Later commands wait until then.
///
/// The first two also work inside transactions and scripts. The third needs the flag `alone` or `Command.nested`.
protocol CommandHandlers: SessionPart {}

extension CommandHandlers {
    // MARK: Requests and replies

    var batch: RequestBatch {
        get { session.pipeline.batch }
        nonmutating _modify { yield &session.pipeline.batch }
    }

    func expect(_ shape: ReplyShape, _ access: PendingReply.Access) -> UInt64 {
        session.destination.expect(shape, access)
    }

    func expect(parts: Int, _ shape: ReplyShape, _ access: PendingReply.Access) -> UInt64 {
        session.destination.expect(parts: parts, shape, access)
    }

    func expect(_ shape: ReplyShape, _ access: PendingReply.Access, _ detail: Aggregate) -> UInt64 {
        session.destination.expect(shape, access, detail)
    }

    func reply(_ outcome: OperationOutcome = .ok, _ write: (inout ByteBuffer, _ isRESP3: Bool) -> Void) {
        session.destination.reply(outcome, write)
    }

    func replyOK() { session.destination.replyOK() }

    func afterCommit(_ action: @escaping @Sendable () -> Void) { session.destination.afterCommit(action) }

    func expectCustom() -> UInt64 { session.pipeline.expectCustom() }

    func finish(
        _ sequence: UInt64,
        _ outcome: OperationOutcome = .ok,
        _ write: @escaping @Sendable (inout ByteBuffer, Bool) -> Void
    ) {
        session.replies.finish(sequence, outcome, write)
    }

    func fail(_ sequence: UInt64, _ error: ServiceError) { session.replies.fail(sequence, error) }

    // MARK: Checks of arguments

    /// The maximum number of requests per command; a request's tag has 20 bits for its index.
    private static var partsMax: Int { 1 << 20 }

    /// Returns an argument as a key, or throws if it is too long.
    func key(_ arguments: Arguments, _ index: Int) throws(RESPError) -> UnsafeRawBufferPointer {
        let key = arguments[index]
        try requireLength(ofKey: key)
        return key
    }

    @inline(__always)
    func requireLength(ofKey key: some RandomAccessCollection<UInt8>) throws(RESPError) {
        guard !shared.limits.allows(key: key) else { return }
        let count = Database.name(of: key).count
        let limit = min(shared.limits.keyBytesMax, Limits.keyBytesMax - (key.count - count))
        throw .line("ERR key of \(count) bytes is over the limit of \(limit); see limits.key_bytes")
    }

    /// Whether the keys are in several slots; keys start at the first argument and are `step` apart.
    func hasSeveralSlots(_ arguments: Arguments, step: Int) -> Bool {
        let slot = Slot(key: arguments[1])
        return stride(from: 1 + step, to: arguments.count, by: step).contains { Slot(key: arguments[$0]) != slot }
    }

    /// On the Redis Cluster listener, throws if the keys are in more than one slot, as Redis Cluster does.
    func requireOneSlotIfRedirecting(_ arguments: Arguments, step: Int = 1) throws(RESPError) {
        if shared.settings.isRedirecting, hasSeveralSlots(arguments, step: step) { throw .crossSlot }
    }

    /// Throws if this listener does not allow a command to use keys from several slots.
    func requireSpanning() throws(RESPError) {
        if shared.settings.isRedirecting { throw .crossSlot }
    }

    /// Throws if the command has too many keys to give each one its own request tag.
    func requireTags(for keyCount: Int) throws(RESPError) {
        guard keyCount > Self.partsMax else { return }
        throw .line("ERR a command may read at most \(Self.partsMax) keys; read fewer at a time")
    }

    /// Answers HELP for a container command.
    /// - Returns: false if the subcommand is not HELP.
    func isHelp(_ arguments: Arguments) -> Bool {
        guard arguments.count == 2, arguments.matches(1, "HELP"), let index = shared.table.find(arguments[0]) else {
            return false
        }
        let command = shared.table.commands[index]
        var lines = ["\(command.name.uppercased()) <subcommand> [<argument> …]. Subcommands are:"]
        if command.runsWithoutSubcommand { lines += ["(none)", "    All commands."] }
        lines += command.subcommands.flatMap { [$0.usage, "    \($0.summary)"] }
        reply { output, _ in
            output.writeArrayHead(lines.count)
            for line in lines {
                output.writeStaticString("+")
                output.writeString(line)
                output.writeStaticString("\r\n")
            }
        }
        return true
    }

    /// Throws unless arguments of these sizes fit into a log entry, and into one reply.
    func requireFit(_ sizes: some Sequence<Int>) throws(RESPError) {
        // An element of the full size needs a little more for its field's name, an id and the lengths.
        guard Self.encodedSize(sizes) <= Limits.valueBytesMax + 2_048 else {
            throw .line("ERR the command has over \(Limits.valueBytesMax) bytes of arguments: split it into several")
        }
    }

    static func encodedSize(_ sizes: some Sequence<Int>) -> Int {
        sizes.reduce(0) { $0 + $1 + varintSize(UInt64($1)) }
    }
}
