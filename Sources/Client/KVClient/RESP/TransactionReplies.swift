/// Combines the replies of each MULTI/EXEC transaction in a batch into a single reply.
struct TransactionReplies {
    private let queuedReplies: [Int: Int]
    private let keepsResults: Bool
    /// The position of the request that the next reply belongs to.
    private var position = 0
    private var received = 0
    private var refusal: RESPValue?

    init(of commands: RESPCommands) { (queuedReplies, keepsResults) = (commands.queuedReplies, commands.keepsResults) }

    /// Consumes one reply, and returns the current request's result; nil if the request expects more replies.
    mutating func fold(_ reply: RESPValue) -> RESPValue? {
        guard !queuedReplies.isEmpty else { return reply }
        guard let queued = queuedReplies[position] else {
            position += 1
            return reply
        }
        guard received == queued else {
            received += 1
            if refusal == nil, Self.isError(reply) { refusal = reply }
            return nil
        }
        defer { (position, received, refusal) = (position + 1, 0, nil) }
        // Prefer the queued command's own error, because EXECABORT gives no reason.
        guard case .array(let results) = reply else { return refusal ?? reply }
        return results.first(where: Self.isError) ?? (keepsResults ? reply : .simple("OK"))
    }

    private static func isError(_ reply: RESPValue) -> Bool { if case .error = reply { true } else { false } }
}
