import KVBase
import KVRequests
import Synchronization

// Handlers know nothing of databases: outside database 0, their key arguments are replaced by stored keys before they run.

/// A SELECT inside a transaction, which counts only if the transaction takes effect.
final class TentativeSelection: Sendable {
    let previous: Database
    let isConfirmed = Atomic(false)

    init(previous: Database) { self.previous = previous }
}

extension RESPConnection {
    /// Runs the handler of a command in the selected database.
    @inline(__always)
    func invoke(_ index: Int, _ arguments: Arguments) throws(RESPError) {
        guard database == .first else { return try invokeWithStoredKeys(index, arguments) }
        try shared.table.handlers[index](self, arguments)
    }

    private func invokeWithStoredKeys(_ index: Int, _ arguments: Arguments) throws(RESPError) {
        let handler = shared.table.handlers[index]
        let keys = storedKeyIndices(index, arguments)
        guard !keys.isEmpty else { return try handler(self, arguments) }
        let prefix = database.prefix
        var bytes: [UInt8] = []
        bytes.reserveCapacity(arguments.ranges.reduce(keys.count * prefix.count) { $0 + $1.count })
        var ranges: [ArgumentRange] = []
        ranges.reserveCapacity(arguments.count)
        var remaining = keys[...]
        for argument in 0..<arguments.count {
            let offset = bytes.count
            if remaining.first == argument { bytes += prefix }
            remaining = remaining.drop { $0 <= argument }
            bytes += arguments[argument]
            ranges.append(ArgumentRange(offset: offset, count: bytes.count - offset))
        }
        let failure = bytes.withUnsafeBytes { bytes in
            ranges.withUnsafeBufferPointer { ranges -> RESPError? in
                guard let base = bytes.baseAddress else { preconditionFailure("the prefix is not empty") }
                do throws(RESPError) { try handler(self, Arguments(base: base, ranges: ranges)) } catch { return error }
                return nil
            }
        }
        if let failure { throw failure }
    }

    /// The arguments that need the prefix, ascending; none if they are so malformed that the handler will refuse them.
    private func storedKeyIndices(_ index: Int, _ arguments: Arguments) -> [Int] {
        let command = shared.table.commands[index]
        // A script gets names, and its own commands pass through here.
        guard !command.flags.contains(.script), var indices = try? keyIndices(command, arguments) else { return [] }
        if command.keys.movable?.keyLayout == .sort {
            let patterns = SortKeys(count: arguments.count - 1) { arguments[$0 + 1] }.patterns
            indices += patterns.map { $0 + 1 }.filter { arguments[$0].contains(UInt8(ascii: "*")) }
        }
        return indices.ordered()
    }

    /// The database that an argument names; `refusal` is the cluster listener's error for any but database 0.
    func namedDatabase(_ arguments: Arguments, _ index: Int, refusal: String) throws(RESPError) -> Database {
        let number = try arguments.databaseIndex(index)
        guard number == 0 || !shared.settings.isRedirecting else {
            throw .line("ERR \(refusal) is not allowed in cluster mode")
        }
        guard let database = Database(number) else { throw .line("ERR DB index is out of range") }
        return database
    }

    /// SELECT index.
    func select(_ arguments: Arguments) throws(RESPError) {
        let chosen = try namedDatabase(arguments, 1, refusal: "SELECT")
        if let capture {
            // A script's choice ends with the script.
            if !capture.isSingle, tentativeSelection == nil {
                let selection = TentativeSelection(previous: database)
                tentativeSelection = selection
                afterCommit { selection.isConfirmed.store(true, ordering: .releasing) }
            }
            database = chosen
        } else {
            enter(chosen)
        }
        replyOK()
    }

    /// Keeps or undoes the SELECT of a transaction.
    /// - Returns: false if the transaction has not been answered yet.
    func settleSelection() -> Bool {
        guard let selection = tentativeSelection else { return true }
        guard pending.isEmpty else { return false }
        enter(selection.isConfirmed.load(ordering: .acquiring) ? database : selection.previous)
        tentativeSelection = nil
        return true
    }

    private func enter(_ chosen: Database) {
        database = chosen
        info.names.withLock { $0.database = chosen.number }
    }

    /// MOVE key db.
    func move(_ arguments: Arguments) throws(RESPError) {
        guard !shared.settings.isRedirecting else { throw .line("ERR MOVE is not allowed in cluster mode") }
        let target = try namedDatabase(arguments, 2, refusal: "MOVE")
        try transfer(try key(arguments, 1), as: arguments[1], to: target, .onlyIfAbsent)
    }

    /// Moves or copies a key to another database; `destination` is a stored key of the selected one.
    func transfer(
        _ source: UnsafeRawBufferPointer,
        as destination: UnsafeRawBufferPointer,
        to target: Database,
        _ options: RenameOptions
    ) throws(RESPError) {
        let stored = target.stored(destination.dropFirst(database.prefix.count))
        guard !stored.elementsEqual(source) else { throw .line("ERR source and destination objects are the same") }
        try requireLength(ofKey: stored)
        let failure = stored.withUnsafeBytes { stored -> RESPError? in
            do throws(RESPError) { try rename(source, to: stored, options, .flag) } catch { return error }
            return nil
        }
        if let failure { throw failure }
    }
}
