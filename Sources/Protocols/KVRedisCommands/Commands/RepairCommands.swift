import KVBase
import KVRequests

// The commands behind `kvctl check collections`.
//
//   KV.CHECK key           returns 1 if the key is a damaged collection, and otherwise 0
//   KV.REPAIR key cursor   runs one step of a repair, from cursor 0 on; returns the next cursor, or 0 at the end

extension CommandGroup {
    /// KV.CHECK and KV.REPAIR, which COMMAND DOCS lists as generic commands.
    static let repair = CommandGroup("generic", category: .keyspace, commands: entries)
}

private let entries: [Command] = [
    Command("kv.check", 2, [.readOnly, .mayBeLong, .alone], keys: .first(.read), "Tells if a collection is damaged.") {
        (session, arguments) throws(RESPError) in
        try RepairCommands(session: session).check(arguments)
    },
    Command("kv.repair", 3, [.write, .alone], keys: .first(.update), "Repairs a part of a damaged collection.") {
        (session, arguments) throws(RESPError) in
        try RepairCommands(session: session).repair(arguments)
    },
]

struct RepairCommands: CommandHandlers {
    let session: RedisSession

    fileprivate func check(_ arguments: Arguments) throws(RESPError) {
        let words = CollectionRepair.checkArguments(key: try soleKey(arguments))
        batch.collection(.page, words, tag: expect(.result, .read))
    }

    fileprivate func repair(_ arguments: Arguments) throws(RESPError) {
        let key = try soleKey(arguments)
        let words = CollectionRepair.repairArguments(key: key, cursor: Array(arguments[2]))
        try requireFit(words.lazy.map(\.count))
        batch.collection(.load, words, tag: expect(.result, .write))
        // The leader executor logs the repaired rows instead of the command.
        session.destination.spanSlots([Slot(key: key)])
    }

    /// Returns the key, unless the command is part of a request that could be logged as it is.
    private func soleKey(_ arguments: Arguments) throws(RESPError) -> [UInt8] {
        guard !session.destination.isCapturing else {
            throw .own("ERR a transaction, a script or a session cannot hold this command: send it on its own")
        }
        return Array(try key(arguments, 1))
    }
}
