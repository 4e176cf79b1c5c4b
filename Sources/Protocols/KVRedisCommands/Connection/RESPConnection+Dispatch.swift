import KVBase
import KVRequests
import Synchronization

// From a parsed command to its handler, and the checks of keys that handlers share.

extension RESPConnection {
    /// Runs the command that the parser found.
    /// - Returns: false if the command must wait for earlier ones; nothing was done in that case.
    func execute(_ bytes: UnsafeRawBufferPointer) -> Bool {
        guard tentativeSelection == nil || settleSelection() else { return false }
        return replyMode == .on ? dispatch(bytes) : dispatchSilently(bytes)
    }

    func dispatch(_ bytes: UnsafeRawBufferPointer) -> Bool {
        parser.ranges.withUnsafeBufferPointer { ranges in
            guard let base = bytes.baseAddress ?? UnsafeRawPointer(bitPattern: 1) else { return true }
            let arguments = Arguments(base: base, ranges: ranges)
            let table = shared.table
            guard let index = table.find(arguments[0]) else {
                current.command = CommandTable.Index(table.commands.count)
                if isWord(arguments[0], "POST") || isWord(arguments[0], "HOST:") {
                    cutForeignProtocol(arguments)
                } else {
                    queue?.isRefused = true
                    replyError(unknownCommandLine(arguments))
                }
                return true
            }
            let entry = table.entries[index]
            if isAuthenticating || isScripting || isTakenByLoneCommand { return false }
            if let refusal = refusal(of: entry) {
                if !service.isLocked { noteDenial(.command, of: index) }
                reject(index, refusal)
                return true
            }
            if entry.flags.contains(.container), let refusal = refusalOfPart(table.commands[index], arguments) {
                reject(index, refusal.text)
                return true
            }
            if let listening, let isTaken = intercept(index, listening) { return isTaken }
            if shared.oversight.restraints.isAny, let isTaken = restrain(index, arguments) { return isTaken }
            // EXEC runs a survey without further ordering, so earlier commands must end before it is queued.
            if queue != nil, !pending.isEmpty, isSurvey(index) { return false }
            if entry.flags.contains(.write), isOverDataLimit, isRefusedByDataLimit(index, arguments) { return true }
            if entry.flags.contains(.admin) { audit(table.commands[index], arguments) }
            if queue != nil, !entry.flags.contains(.transaction) {
                if entry.flags.contains(.publishes), submitted.writes + batched.writes > 0 { return false }
                enqueue(index, entry, arguments)
                return true
            }
            let turn = turn(of: entry, arguments)
            if turn == .later { return false }
            current.command = CommandTable.Index(index)
            guard entry.accepts(argumentCount: arguments.count) else {
                refuseArity(of: index)
                return true
            }
            if times.slowNanoseconds > 0 { time(index, entry, arguments) }
            if shared.oversight.monitors.count > 0 { showToMonitors(index, arguments) }
            if listening != nil { trackReads(index, arguments) }
            do throws(RESPError) {
                if turn == .behindWrite {
                    try readBehindWrite(index, arguments)
                } else {
                    try invoke(index, arguments)
                }
                if listening != nil { trackWrites(index, arguments) }
            } catch {
                replyError(error.text)
            }
            return true
        }
    }

    /// Refuses a command before it runs, which also makes an open transaction fail.
    func reject(_ index: Int, _ line: String) {
        current.command = CommandTable.Index(index)
        queue?.isRefused = true
        shared.oversight.extraCalls.noteRejection(of: index)
        replyError(line)
    }

    /// Answers a command that is too large to be read; returns false if it must wait for earlier ones.
    func refuseOversized(_ reason: String) -> Bool {
        if isAuthenticating || isScripting || isTakenByLoneCommand { return false }
        guard !service.isLocked else {
            refuse("Protocol error: too many bytes before authentication")
            return true
        }
        current.command = CommandTable.Index(shared.table.commands.count)
        queue?.isRefused = true
        if replyMode == .on { replyError("ERR \(reason)") } else if replyMode == .skip { replyMode = .on }
        return true
    }

    /// Records the subcommand for CLIENT LIST, and returns an error if it is unknown or has the wrong arity.
    private func refusalOfPart(_ command: Command, _ arguments: Arguments) -> RESPError? {
        let part = arguments.count > 1 ? command.indexOfSubcommand(arguments[1]) : nil
        info.standing.part.store(UInt8(part ?? Int(UInt8.max)), ordering: .relaxed)
        guard arguments.count > 1 else { return nil }
        guard let found = part.map({ command.subcommands[$0] }) else {
            let word = String(decoding: arguments[1].prefix(32), as: UTF8.self).lowercased()
            if let line = shared.table.refusalLine("\(command.name)|\(word)") { return .line(line) }
            let asked = String(decoding: arguments[1].prefix(128), as: UTF8.self)
            return .line("ERR unknown subcommand '\(asked)'. Try \(command.name.uppercased()) HELP.")
        }
        return found.accepts(argumentCount: arguments.count) ? nil : .wrongArity("\(command.name)|\(found.name)")
    }

    private func unknownCommandLine(_ arguments: Arguments) -> String {
        let name = arguments.shown(0, bytesMax: 128)
        if let line = shared.table.unsupportedLine(name.lowercased()) {
            guard queue != nil, ["save", "shutdown", "sync", "psync"].contains(name.lowercased()) else { return line }
            return "ERR Command not allowed inside a transaction. Outside one, \(line.dropFirst("ERR ".count))"
        }
        var shown = ""
        for index in 1..<max(1, arguments.count) where shown.utf8.count < 128 {
            shown += "'\(arguments.shown(index, bytesMax: 128 - shown.utf8.count))' "
        }
        return "ERR unknown command '\(name)', with args beginning with: \(shown)"
    }

    // MARK: Keys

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

    /// Requires one slot on the cluster listener, as Redis Cluster does.
    func requireOneSlotIfRedirecting(_ arguments: Arguments, step: Int = 1) throws(RESPError) {
        if shared.settings.isRedirecting, hasSeveralSlots(arguments, step: step) { throw .crossSlot }
    }
}
