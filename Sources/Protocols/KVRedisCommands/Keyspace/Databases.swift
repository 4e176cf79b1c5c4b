import KVBase
import KVRequests
import Synchronization

/// A SELECT inside a transaction, which is kept only if the transaction takes effect.
final class TentativeSelection: Sendable {
    let previous: Database
    let isConfirmed = Atomic(false)

    init(previous: Database) { self.previous = previous }
}

/// Selects a client's database, and runs handlers in it.
///
/// Handlers know nothing of databases. Outside database 0, their key arguments get the database's prefix before they
/// run. In database 0, a key that looks like such a stored key is refused, unless the client has sent KV.STOREDKEYS.
struct Databases: CommandHandlers {
    struct State {
        fileprivate var tentativeSelection: TentativeSelection?
        fileprivate var takesStoredKeys = false
    }

    let session: RedisSession
    private var state: State {
        get { session.databasesState }
        nonmutating _modify { yield &session.databasesState }
    }

    var hasTentativeSelection: Bool { state.tentativeSelection != nil }

    /// The database in which the next command will run, given the SELECT commands that wait for EXEC.
    var selectedAfterQueue: Database {
        (session.transaction.queue?.commands ?? []).reduce(database) { selected(after: $1, in: $0) }
    }

    /// The database that is selected once a queued command has run in `database`.
    func selected(after queued: CommandQueue.Queued, in database: Database) -> Database {
        guard shared.table.commands[queued.index].name == "select" else { return database }
        var chosen: Database?
        queued.withArguments { chosen = try? namedDatabase($0, 1, refusal: "") }
        return chosen ?? database
    }

    /// Runs the handler of a command in the selected database.
    @inline(__always)
    func invoke(_ index: Int, _ arguments: Arguments) throws(RESPError) {
        try invoke(session.table.handlers[index].direct, index, arguments)
    }

    @inline(__always)
    func invoke(_ handler: Command.Handler, _ index: Int, _ arguments: Arguments) throws(RESPError) {
        guard database == .first else { return try invokeWithStoredKeys(handler, index, arguments) }
        if arguments.mayHaveReservedKey { try requireNoReservedKey(index, arguments) }
        try handler(session, arguments)
    }

    @inline(never)
    private func requireNoReservedKey(_ index: Int, _ arguments: Arguments) throws(RESPError) {
        guard !state.takesStoredKeys || shared.table.entries[index].flags.contains(.script),
            !shared.table.commands[index].reservedKeys(in: arguments).isEmpty
        else { return }
        throw .line(ServiceError.reservedKey.respLine)
    }

    /// Lets the client name the keys of other databases by their prefixes, or ends that.
    func takeStoredKeys(_ isOn: Bool) { state.takesStoredKeys = isOn }

    /// Runs the commands of a script, which can never name stored keys.
    func withoutStoredKeys<Result>(_ body: () -> Result) -> Result {
        let before = exchange(&state.takesStoredKeys, with: false)
        defer { state.takesStoredKeys = before }
        return body()
    }

    private func invokeWithStoredKeys(
        _ handler: Command.Handler,
        _ index: Int,
        _ arguments: Arguments
    ) throws(RESPError) {
        let keys = storedKeyIndices(index, arguments)
        guard !keys.isEmpty else { return try handler(session, arguments) }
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
                do throws(RESPError) { try handler(session, Arguments(base: base, ranges: ranges)) } catch {
                    return error
                }
                return nil
            }
        }
        if let failure { throw failure }
    }

    /// The sorted positions of the arguments that need the database's prefix; empty if the command is malformed.
    private func storedKeyIndices(_ index: Int, _ arguments: Arguments) -> [Int] {
        let command = shared.table.commands[index]
        // Do not add the database prefix to a script's keys. Each command that the script calls adds the prefix itself.
        return command.flags.contains(.script) ? [] : command.keysAndPatterns(in: arguments)
    }

    /// Parses a database number.
    ///
    /// The cluster listener allows only 0; `refusal` is the command name to show in that error.
    func namedDatabase(_ arguments: Arguments, _ index: Int, refusal: String) throws(RESPError) -> Database {
        let number = try arguments.databaseIndex(index)
        guard number == 0 || session.role != .cluster else {
            throw .own("ERR \(refusal) is not allowed in cluster mode")
        }
        guard let database = Database(number) else { throw .own("ERR DB index is out of range") }
        return database
    }

    /// SELECT index.
    func select(_ arguments: Arguments) throws(RESPError) {
        enter(try namedDatabase(arguments, 1, refusal: "SELECT"))
        replyOK()
    }

    /// SELECT inside a transaction or a script.
    func selectTentatively(_ arguments: Arguments) throws(RESPError) {
        let chosen = try namedDatabase(arguments, 1, refusal: "SELECT")
        // In a transaction, remember the previous database in case the transaction does not commit. A script does not
        // need this, because it always restores the database when it ends.
        if !session.destination.capturesOneCommand, state.tentativeSelection == nil {
            let selection = TentativeSelection(previous: database)
            state.tentativeSelection = selection
            afterCommit { selection.isConfirmed.store(true, ordering: .releasing) }
        }
        session.database = chosen

        replyOK()
    }

    /// Keeps or undoes the SELECT of a transaction.
    /// - Returns: false if the transaction has not been answered yet.
    func settleSelection() -> Bool {
        guard let selection = state.tentativeSelection else { return true }
        guard session.replies.isEmpty else { return false }
        let isConfirmed = selection.isConfirmed.load(ordering: .acquiring)
        if !isConfirmed { session.writeGuard.noteUndoneSelection() }
        enter(isConfirmed ? database : selection.previous)
        state.tentativeSelection = nil
        return true
    }

    private func enter(_ chosen: Database) {
        session.database = chosen
        info.names.withLock { $0.database = chosen.number }
    }
}

extension Command {
    /// The sorted positions of the keys, and of the SORT patterns that name keys; empty if the command is malformed.
    fileprivate func keysAndPatterns(in arguments: Arguments) -> [Int] {
        guard var indices = try? keyIndices(in: arguments) else { return [] }
        if keys.movable?.keyLayout == .sort {
            let patterns = SortKeys(count: arguments.count - 1) { arguments[$0 + 1] }.patterns
            indices += patterns.map { $0 + 1 }.filter { arguments[$0].contains(UInt8(ascii: "*")) }
        }
        return indices.ordered()
    }

    /// The positions of the keys and patterns that start with the reserved bytes.
    @inline(__always)
    func reservedKeys(in arguments: Arguments) -> [Int] {
        arguments.mayHaveReservedKey ? keysAndPatterns(in: arguments).filter { Database.isReserved(arguments[$0]) } : []
    }
}

extension Arguments {
    /// Whether any argument starts with the reserved bytes; this is much cheaper than finding the keys.
    @inline(__always)
    var mayHaveReservedKey: Bool { (1..<count).contains { Database.isReserved(self[$0]) } }
}
