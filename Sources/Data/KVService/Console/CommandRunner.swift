package import KVBase
package import KVRequests

/// Runs Redis commands for a client of another protocol.
package protocol CommandRunner: Sendable {
    /// Runs the commands in order, as if on a short-lived Redis connection.
    ///
    /// If any command needs a persistent connection, nothing runs and the error is `badRequest`. Thread-safe.
    func run(_ series: CommandSeries, completion: @escaping @Sendable (Result<CommandResults, ServiceError>) -> Void)
}

/// Commands to run in order, with the initial connection state.
package struct CommandSeries: Sendable {
    /// A watched key and its expected version; version 0 means that the key is absent.
    package struct Watched: Sendable, Equatable {
        package var name: [UInt8]
        package var version: UInt64

        package init(name: [UInt8], version: UInt64) {
            self.name = name
            self.version = version
        }
    }

    /// Each command as its name followed by its arguments; no command is empty.
    package var commands: [[[UInt8]]]
    package var database = Database.first
    /// Keys that start out as watched, as if WATCH had seen these versions.
    package var watched: [Watched] = []
    /// The client's user; nil if authentication is off.
    package var user: Principal?
    /// The client's host and port, for CLIENT LIST and the audit log.
    package var address = "?"

    package init(_ commands: [[[UInt8]]]) { self.commands = commands }
}

package struct CommandResults: Sendable, Equatable {
    /// One reply for each command.
    package var replies: [CommandReply]
    /// The keys that were still watched at the end.
    package var watched: [CommandSeries.Watched]
    /// The replies' reservations in the node's memory budget, which last until these objects are released.
    package var charges: [ReplyCharge]

    package init(replies: [CommandReply], watched: [CommandSeries.Watched], charges: [ReplyCharge] = []) {
        self.charges = charges
        self.replies = replies
        self.watched = watched
    }
}

/// A reply with the types of RESP3; a set counts as an array.
package enum CommandReply: Sendable, Equatable {
    case null
    case status(String)
    case error(String)
    case bytes([UInt8])
    /// A number in its original text form, which may be an integer, a decimal or `inf`.
    case number(String)
    case boolean(Bool)
    case array([CommandReply])
    /// Alternating keys and values.
    case map([CommandReply])
}
