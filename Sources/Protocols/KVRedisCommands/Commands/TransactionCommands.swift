import KVBase
import KVRequests
import NIOCore

// Commands between MULTI and EXEC are queued. EXEC runs them into a `Capture` and submits one request, which becomes
// one log entry. The entry applies atomically, or not at all if a watched key has changed.
//
// If commands on different slots depend on each other or could fail separately, the leader executor runs them first. A
// transaction that only reads one slot needs no log entry.

extension CommandGroup {
    static let transactions = CommandGroup(
        "transactions",
        category: .transaction,
        reasonAgainstScripts: "a script is already a transaction",
        commands: entries
    )
}

private let entries: [Command] = [
    Command("multi", 1, [.fast, .transaction], "Starts a transaction; commands are queued until EXEC.") {
        (session, arguments) throws(RESPError) in
        try session.transaction.multi(arguments)
    }.ordered(as: .local),
    Command(
        "exec",
        1,
        [.write, .transaction],
        "Runs the queued commands atomically, unless a watched key changed."
    ) { (session, arguments) throws(RESPError) in
        try session.transaction.exec(arguments)
    }.ordered(as: .write),
    Command("discard", 1, [.fast, .transaction], "Discards the queued commands.") {
        (session, arguments) throws(RESPError) in
        try session.transaction.discard(arguments)
    }.ordered(as: .local),
    Command(
        "watch",
        -2,
        [.fast, .readOnly, .transaction],
        keys: .all(.inspect),
        "Makes the next EXEC fail if one of these keys changes."
    ) { (session, arguments) throws(RESPError) in
        try session.transaction.watchKeys(arguments)
    },
    Command("unwatch", 1, [.fast], "Forgets the watched keys.") {
        (session, arguments) throws(RESPError) in
        try session.transaction.unwatch(arguments)
    }.ordered(as: .local),
]
