import KVRequests

/// Guesses the replies to a job's reads of unfetched keys, from its earlier reads with the same command.
///
/// An unfetched key normally appears absent. A script that computes with each value fails at the first such key, so
/// without guesses each pass would discover only one more key.
struct ReplyGuesses {
    private struct Kind: Hashable {
        let operation: Operation
        var command: CollectionCommand?

        init(_ request: Request) {
            operation = request.operation
            if case .collection(let collection) = request.body { command = collection.command }
        }
    }

    private static let replyBytesMax = 64 << 10
    /// The number of guesses allowed for each real read, limited because a loop may run until it finds an absent key.
    private static let guessesPerRead = 8

    private var replies: [Kind: OwnedReply] = [:]
    private var guessesLeft = 0

    mutating func note(_ reply: borrowing Reply, to request: Request) {
        guard reply.error == nil, reply.value?.count ?? 0 <= Self.replyBytesMax else { return }
        replies[Kind(request)] = OwnedReply(copying: reply)
        guessesLeft += Self.guessesPerRead
    }

    mutating func guess(for request: Request) -> OwnedReply? {
        guard guessesLeft > 0, let reply = replies[Kind(request)] else { return nil }
        guessesLeft -= 1
        return reply
    }
}
