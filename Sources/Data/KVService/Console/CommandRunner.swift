package import KVBase
package import KVRequests

/// Runs Redis commands for a client of another protocol.
package protocol CommandRunner: Sendable {
    /// Runs the commands in order, as one short Redis connection would; any thread.
    ///
    /// If one of them needs a lasting connection, none is run and the error is `badRequest`.
    func run(_ series: CommandSeries, completion: @escaping @Sendable (Result<CommandResults, ServiceError>) -> Void)
}

/// Commands, and the state of the connection in which they start.
package struct CommandSeries: Sendable {
    /// A key's name in the series' database, and a version of that key; 0 stands for an absent key.
    package struct Watched: Sendable, Equatable {
        package var name: [UInt8]
        package var version: UInt64

        package init(name: [UInt8], version: UInt64) {
            self.name = name
            self.version = version
        }
    }

    /// The words of each command; none is empty.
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

/// The outcome of a series of commands.
package struct CommandResults: Sendable, Equatable {
    /// One for each command.
    package var replies: [CommandReply]
    /// The keys that were still watched at the end.
    package var watched: [CommandSeries.Watched]
    /// These count the replies against the node's memory budget until they are released.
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
    /// An integer or a fraction as it was written, which may be `inf`.
    case number(String)
    case boolean(Bool)
    case array([CommandReply])
    /// Alternating keys and values.
    case map([CommandReply])
}
