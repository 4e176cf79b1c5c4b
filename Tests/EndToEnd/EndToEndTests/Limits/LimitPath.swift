/// A way to send a command.
///
/// A transaction or script increments a *witness* key before and after the command, which shows how much took effect.
enum LimitPath: CaseIterable, Sendable {
    case lone, session
    case transaction, transactionInSession, script, scriptInTransaction
    /// The witness is in another slot, and in a `DividedCluster` also in another group.
    case transactionAcross, scriptAcross

    /// The script catches the command's error, and carries on.
    private static let source = """
        redis.call('INCR', KEYS[1])
        local reply = redis.pcall(unpack(ARGV))
        redis.call('INCR', KEYS[1])
        return type(reply) == 'table' and reply.err and {reply} or 'done'
        """

    var witness: String { self == .transactionAcross || self == .scriptAcross ? "{c}witness" : "{a}witness" }

    /// The witness's value if everything took effect.
    var increments: Int64 {
        switch self {
        case .lone, .session: 0
        case .scriptInTransaction: 4
        default: 2
        }
    }

    /// The commands to send; `stamp` holds the words that put a command into a session.
    func commands(around command: [String], stamp: [String]) -> [[String]] {
        func queued(_ inner: [String]) -> [[String]] { [["MULTI"], ["INCR", witness], inner, ["INCR", witness]] }
        let call = ["EVAL", Self.source, "1", witness] + command
        return switch self {
        case .lone: [command]
        case .session: [stamp + command]
        case .transaction, .transactionAcross: queued(command) + [["EXEC"]]
        case .transactionInSession: queued(command) + [stamp + ["EXEC"]]
        case .script, .scriptAcross: [call]
        case .scriptInTransaction: queued(call) + [["EXEC"]]
        }
    }
}
