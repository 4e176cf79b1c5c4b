import KVScript

// A transaction's scripts publish at the leader, before the client's node gets the reply. The messages that precede
// a script must therefore be published there too.

extension ScriptLauncher {
    private static let publisher = Result { () throws(RESPError) in
        try CachedScript(Array("for i = 1, #ARGV, 3 do redis.call(ARGV[i], ARGV[i + 1], ARGV[i + 2]) end".utf8))
    }

    /// Adds a script without a reply that publishes the transaction's earlier messages; it is routed like `next`.
    func addEarlierMessages(before next: ScriptOrder) throws(RESPError) {
        let words = session.destination.takeMessages()
        guard !words.isEmpty else { return }
        let input = ScriptInput(
            words: ScriptWords(keys: Array(next.words.keys.prefix(1)), arguments: words),
            isReadOnly: true
        )
        try addToTransaction(order(Self.publisher.get(), input), isHidden: true)
    }
}
