import KVScript

// A transaction that writes publishes at the leader, as a script does. The messages of all connections thus follow the
// order of their commits.

extension ScriptLauncher {
    private static let publisher = Result { () throws(RESPError) in
        try CachedScript(Array("for i = 1, #ARGV, 3 do redis.call(ARGV[i], ARGV[i + 1], ARGV[i + 2]) end".utf8))
    }

    /// Adds a script without a reply that publishes the transaction's messages so far; it is routed by `key`.
    func addMessages(routedBy key: [UInt8]?) throws(RESPError) {
        let words = session.destination.takeMessages()
        guard !words.isEmpty else { return }
        let input = ScriptInput(words: ScriptWords(keys: key.map { [$0] } ?? [], arguments: words), isReadOnly: true)
        try addToTransaction(order(Self.publisher.get(), input), isHidden: true)
    }

    /// Sends the messages that are left at the end of a transaction to the leader of its last write.
    func addLastMessages(of queue: CommandQueue, to capture: Capture) {
        var key: [UInt8]?
        for queued in queue.commands.reversed() where key == nil {
            let command = shared.table.commands[queued.index]
            guard shared.table.entries[queued.index].flags.contains(.write) else { continue }
            queued.withArguments { words in key = (try? command.keyIndices(in: words))?.first.map { Array(words[$0]) } }
        }
        guard let key else { return }
        session.destination.addHidden(to: capture) { () throws(RESPError) in try addMessages(routedBy: key) }
    }
}
