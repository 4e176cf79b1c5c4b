import KVBase

/// Holds back or refuses commands because of CLIENT PAUSE, a busy script, `min-replicas-to-write` or `maxmemory`.
///
/// Above `maxmemory`, it refuses the same commands as Redis does with the policy `noeviction`.
struct CommandGate: SessionPart {
    let session: RedisSession

    /// The error for exceeding `maxmemory`.
    ///
    /// It must match Redis's text exactly, because scripts check the text of the errors that they catch.
    static let shortDataLimitLine = "OOM command not allowed when used memory > 'maxmemory'."

    /// These writes are allowed even above `maxmemory`, because clients need them to delete data or drain a queue.
    private static let writesWithoutGrowth = Set(
        """
        blmpop blpop brpop bzmpop bzpopmax bzpopmin del expire expireat flushall flushdb getdel getex hdel hpersist
        lmpop lpop lrem ltrim move persist pexpire pexpireat rename renamenx rpop smove spop srem unlink xack xautoclaim
        xclaim xdel xreadgroup xtrim zmpop zpopmax zpopmin zrem zremrangebylex zremrangebyrank zremrangebyscore
        delex delifeq hgetdel hgetex xackdel xdelex
        """.split(whereSeparator: \.isWhitespace).map(String.init)
    )

    /// Checks whether a busy script, CLIENT PAUSE, a closed connection or `min-replicas-to-write` holds up a command.
    ///
    /// - Returns: true if the command was refused, false if it must wait, and nil if it may run.
    @inline(never)
    func restrain(_ index: Int, _ arguments: Arguments) -> Bool? {
        if isRefusedAsBusy(index, arguments) { return true }
        if shared.oversight.pause.isOn, isHeldByPause(index, arguments) { return false }
        // A pause holds the writes of closed connections too, and reads must go on meanwhile.
        if shared.oversight.restraints.contains(.departures), !shared.oversight.pause.isOn,
            let isRefused = session.succession.restrain(index, arguments)
        {
            return isRefused
        }
        guard lacksReplicas, isPlainWrite(index) else { return nil }
        session.dispatcher.reject(index, ReplicaMinimum.refusal.text)
        return true
    }

    /// Whether a data limit applies, so that writes must be checked with `isRefusedByDataLimit`.
    @inline(__always)
    var hasDataLimit: Bool { shared.oversight.dataLimit.mayRefuse }

    var isOverDataLimit: Bool { shared.oversight.dataLimit.isExceeded(in: database) }

    func mayGrow(_ index: Int, _ arguments: Arguments) -> Bool {
        let command = shared.table.commands[index]
        // For scripts and transactions, each command inside is checked instead.
        guard command.flags.contains(.write), command.flags.isDisjoint(with: [.script, .transaction]),
            command.accepts(argumentCount: arguments.count)
        else { return false }
        guard command.name == "xgroup" else { return !Self.writesWithoutGrowth.contains(command.name) }
        return arguments.matches(1, "CREATE") || arguments.matches(1, "CREATECONSUMER")
    }

    /// Increments the counter of commands refused by the data size limit, and returns the error to reply with.
    func dataLimitRefusal(in target: Database? = nil) -> RESPError {
        shared.dataLimitRefusals.add()
        return .line("\(Self.shortDataLimitLine) \(shared.oversight.dataLimit.remedy(for: target ?? database))")
    }

    /// The database whose limit applies to a command; a full one if the command's keys are in several.
    ///
    /// Imports stay in database 0, and reach the other databases through the keys' prefixes.
    private func target(of index: Int, _ arguments: Arguments) -> Database {
        guard database == .first, (0..<arguments.count).contains(where: { Database(of: arguments[$0]) != .first }),
            let keys = try? shared.table.commands[index].keyIndices(in: arguments)
        else { return database }
        let targets = keys.map { Database(of: arguments[$0]) }.map { $0 == .system ? database : $0 }
        return targets.first(where: shared.oversight.dataLimit.isExceeded) ?? targets.first ?? database
    }

    /// The error for a command that would add data to a full database.
    private func growthRefusal(_ index: Int, _ arguments: Arguments, in target: Database) -> RESPError? {
        guard shared.oversight.dataLimit.isExceeded(in: target), mayGrow(index, arguments) else { return nil }
        return dataLimitRefusal(in: target)
    }

    /// Throws if the command would add data above a limit.
    func refuseIfGrowing(_ index: Int, _ arguments: Arguments) throws(RESPError) {
        if let refusal = growthRefusal(index, arguments, in: target(of: index, arguments)) { throw refusal }
    }

    /// Refuses a command that would add data above a limit, and returns whether the command was refused.
    ///
    /// `uploadBytes` is the length of a value that is not among the arguments.
    @inline(never)
    func isRefusedByDataLimit(_ index: Int, _ arguments: Arguments, uploadBytes: Int = 0) -> Bool {
        let target = target(of: index, arguments)
        if let refusal = growthRefusal(index, arguments, in: target) {
            session.dispatcher.reject(index, refusal.text)
            return true
        }
        // A value that can never fit would be evicted right after it was acknowledged.
        let longest = arguments.ranges.dropFirst().reduce(uploadBytes) { max($0, $1.count) }
        guard let limit = shared.oversight.dataLimit.ruleLimit(below: longest, in: target), mayGrow(index, arguments)
        else { return false }
        session.dispatcher.reject(index, refusal(ofValueBytes: longest, over: limit).text)
        return true
    }

    /// Throws if a value of this stored size exceeds the whole limit of its key's database.
    func requireRoom(forValueBytes count: Int, in target: Database) throws(RESPError) {
        guard hasDataLimit, target != .system,
            let limit = shared.oversight.dataLimit.ruleLimit(below: count, in: target)
        else { return }
        throw refusal(ofValueBytes: count, over: limit)
    }

    private func refusal(ofValueBytes count: Int, over limit: some BinaryInteger) -> RESPError {
        shared.dataLimitRefusals.add()
        let reason = "A value of \(count) bytes exceeds the whole limit of \(limit) bytes; raise the limit."
        return .line("\(Self.shortDataLimitLine) \(reason)")
    }

    /// Throws if any command in the transaction would add data above a limit.
    ///
    /// The data size limit may have been reached after the command was queued.
    func refuseIfGrowing(_ queue: CommandQueue) throws(RESPError) {
        var refusal: RESPError?
        for queued in queue.commands where refusal == nil {
            queued.withArguments { refusal = growthRefusal(queued.index, $0, in: target(of: queued.index, $0)) }
        }
        if let refusal { throw .discarding(becauseOf: refusal.text) }
    }

    /// Whether the script's commands must be checked against `maxmemory`, because that limit is exceeded.
    ///
    /// If the script has a shebang line that allows writes, the method throws instead of returning true, so the whole
    /// script is refused.
    func isOverDataLimit(for script: CachedScript, _ flags: ScriptFlags, isReadOnly: Bool) throws(RESPError) -> Bool {
        guard isOverDataLimit, !isReadOnly, flags.isDisjoint(with: [.allowOOM, .noWrites]) else { return false }
        if ScriptHeader.begins(script.source) { throw dataLimitRefusal() }
        return true
    }

    var lacksReplicas: Bool { shared.oversight.restraints.contains(.fewReplicas) }

    /// Whether the command is a write.
    ///
    /// Scripts and transactions do not count, because their commands are checked one by one.
    func isPlainWrite(_ index: Int) -> Bool {
        shared.table.entries[index].flags.intersection([.write, .script, .transaction]) == .write
    }

    /// Whether the script's writes must be refused because too few replicas are reachable.
    ///
    /// If the script has a shebang line that allows writes, the method throws instead of returning true, so the whole
    /// script is refused.
    func lacksReplicas(for script: CachedScript, _ flags: ScriptFlags, isReadOnly: Bool) throws(RESPError) -> Bool {
        guard lacksReplicas, !isReadOnly, !flags.contains(.noWrites) else { return false }
        if ScriptHeader.begins(script.source) { throw ReplicaMinimum.refusal }
        return true
    }

    /// Whether the current pause holds a command back.
    private func isHeldByPause(_ index: Int, _ arguments: Arguments) -> Bool {
        let command = shared.table.commands[index]
        // An administrator must be able to log in and end the pause.
        let isUnpause = command.name == "client" && arguments.count == 2 && arguments.matches(1, "UNPAUSE")
        if isUnpause || command.flags.contains(.open) { return false }
        let isWrite =
            switch command.name {
            case "exec": session.transaction.queue?.onlyReads == false
            case "publish", "spublish": true
            default: command.flags.contains(.write)
            }
        return shared.oversight.pause.holds(session, isWrite: isWrite)
    }

    /// Refuses a command with BUSY while a long script is running, as Redis does.
    ///
    /// Returns whether the command was refused.
    private func isRefusedAsBusy(_ index: Int, _ arguments: Arguments) -> Bool {
        guard shared.oversight.restraints.contains(.busyScript), !isAllowedWhileBusy(index, arguments),
            let script = shared.oversight.busy.running
        else { return false }
        session.dispatcher.rejectOrAbort(index, script.busyLine)
        return true
    }

    private func isAllowedWhileBusy(_ index: Int, _ arguments: Arguments) -> Bool {
        func asks(_ word: StaticString) -> Bool { arguments.count > 1 && arguments.matches(1, word) }
        return switch shared.table.commands[index].name {
        // If MULTI were refused, the rest of a pipelined transaction could run outside the transaction.
        case "auth", "hello", "quit", "reset", "multi", "discard", "watch", "unwatch": true
        case "script": asks("KILL")
        case "function": asks("KILL") || asks("STATS")
        // Allow CLIENT UNPAUSE, because SCRIPT KILL cannot run while clients are paused.
        case "client": asks("UNPAUSE")
        default: false
        }
    }
}
