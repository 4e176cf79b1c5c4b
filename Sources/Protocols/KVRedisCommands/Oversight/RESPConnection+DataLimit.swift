import KVRequests
import KVTelemetry
import NIOCore

// Refuses the commands that Redis refuses above `maxmemory` with the policy `noeviction`.

extension RESPConnection {
    static let dataLimitSetting = "maxmemory"
    /// Exactly the words of Redis, because scripts compare the errors that they catch.
    static let shortDataLimitLine = "OOM command not allowed when used memory > 'maxmemory'."
    private static let dataLimitLine = shortDataLimitLine + " Delete keys and run kvctl compact, or raise the limit."
    /// The writes that stay allowed, because clients need them to remove data or to work off a queue.
    private static let writesWithoutGrowth = Set(
        """
        blmpop blpop brpop bzmpop bzpopmax bzpopmin del expire expireat flushall flushdb getdel getex hdel hpersist
        lmpop lpop lrem ltrim move persist pexpire pexpireat rename renamenx rpop smove spop srem unlink xack xautoclaim
        xclaim xdel xreadgroup xtrim zmpop zpopmax zpopmin zrem zremrangebylex zremrangebyrank zremrangebyscore
        """.split(whereSeparator: \.isWhitespace).map(String.init)
    )

    @inline(__always)
    var isOverDataLimit: Bool { shared.oversight.dataLimit.isExceeded }

    func mayGrow(_ index: Int, _ arguments: Arguments) -> Bool {
        let command = shared.table.commands[index]
        // Scripts and transactions are judged by their own commands.
        guard command.flags.contains(.write), command.flags.isDisjoint(with: [.script, .transaction]),
            command.accepts(argumentCount: arguments.count)
        else { return false }
        guard command.name == "xgroup" else { return !Self.writesWithoutGrowth.contains(command.name) }
        return arguments.matches(1, "CREATE") || arguments.matches(1, "CREATECONSUMER")
    }

    /// Counts a refusal, and returns its error.
    func dataLimitRefusal() -> RESPError {
        shared.dataLimitRefusals.add()
        return .line(Self.dataLimitLine)
    }

    /// Throws if a command can add data; call it only while the limit is exceeded.
    func refuseIfGrowing(_ index: Int, _ arguments: Arguments) throws(RESPError) {
        if mayGrow(index, arguments) { throw dataLimitRefusal() }
    }

    /// Answers a client's command with an error if it can add data, and returns whether it did.
    func isRefusedByDataLimit(_ index: Int, _ arguments: Arguments) -> Bool {
        guard mayGrow(index, arguments) else { return false }
        reject(index, dataLimitRefusal().text)
        return true
    }

    /// Throws if a command of the transaction can add data; the limit may have been reached since it was queued.
    func refuseIfGrowing(_ queue: CommandQueue) throws(RESPError) {
        var grows = false
        for queued in queue.commands where !grows { queued.withArguments { grows = mayGrow(queued.index, $0) } }
        if grows { throw .line("EXECABORT Transaction discarded because of: \(dataLimitRefusal().text)") }
    }

    /// Whether a script's own commands must be checked; throws if its first line has declared that it writes.
    func isOverDataLimit(for script: CachedScript, _ flags: ScriptFlags, isReadOnly: Bool) throws(RESPError) -> Bool {
        guard isOverDataLimit, !isReadOnly, flags.isDisjoint(with: [.allowOOM, .noWrites]) else { return false }
        if ScriptHeader.begins(script.source) { throw dataLimitRefusal() }
        return true
    }

    // MARK: CONFIG SET

    /// Checks a value of `maxmemory`, and returns the change.
    func dataLimitChange(to value: String) throws(RESPError) -> () -> Void {
        guard let bytes = DataLimit.bytes(in: value) else {
            throw .line(
                "ERR CONFIG SET failed (possibly related to argument '\(Self.dataLimitSetting)')"
                    + " - argument must be a memory value, such as 10gb, or 0 for no limit"
            )
        }
        return { [shared, loop] in shared.oversight.dataLimit.set(bytes, for: shared, on: loop.eventLoop) }
    }

    /// Answers OK once the new limits are in force, and the other nodes know of the settings that concern them.
    func replyWhenMeasured() {
        let sequence = beginScript()
        shared.service.status { [self] status in
            shared.oversight.dataLimit.measure(status)
            shared.oversight.replicas.measure(status)
            shared.messages.hub.whenSettled { [self] in
                loop.eventLoop.execute { [self] in endScript(sequence) { $0.writeSimple("OK") } }
            }
        }
    }
}
