/// Checks that a blocked client does not time out after a request has left an element in one of its keys.
///
/// The model lets a blocking command pop at any instant, so it would accept a later command that takes the element.
struct WakeupAudit {
    /// How long a blocking command may need to reach its leader, in nanoseconds.
    private static let travelNanoseconds: UInt64 = 20_000_000

    let history: SessionHistory

    /// - Precondition: the run has one group, no faults, and no limit that keeps a round from serving a client.
    func run() throws {
        for waiter in history.exchanges where waiter.reply == .null {
            guard case .step(.command(let wait)) = waiter.request, wait.verb.isBlocking,
                let seconds = wait.arguments.last.flatMap(Double.init)
            else { continue }
            // The wait began between the command's arrival and one timeout before its reply.
            let timeout = UInt64(seconds * 1e9)
            let start = history.time(of: waiter.answered) - timeout + Self.travelNanoseconds
            let end = history.time(of: waiter.arrived) + timeout
            let keys = wait.verb == .blmove ? [wait.keys[0]] : wait.keys
            for pusher in history.exchanges
            where history.time(of: pusher.arrived) >= start && history.time(of: pusher.answered) < end {
                guard
                    keys.contains(where: { fills($0, for: wait, pusher) && !hasRival(waiter, on: $0, during: pusher) })
                else { continue }
                let text = "\(history.describe(waiter)) has missed \(history.describe(pusher))"
                throw SessionInvariant.wakeups.violation(text)
            }
        }
    }

    /// Whether a request's last command on a key is a push that has succeeded.
    private func fills(_ key: Int, for wait: ModelCommand, _ exchange: Exchange) -> Bool {
        func succeeded(_ reply: RedisReply) -> Bool {
            reply.elements?.allSatisfy { $0 == .null || succeeded($0) } ?? (reply != .null && reply.errorLine == nil)
        }
        let verbs: [ModelCommand.Verb] = wait.verb == .bzpopmin ? [.zadd, .zincrby] : [.lpush, .rpush]
        guard let last = exchange.request.commands.last(where: { $0.keys.contains(key) }) else { return false }
        return verbs.contains(last.verb) && !last.arguments.contains(ModelCommand.previousReply)
            && exchange.sessionWrite == nil && exchange.reply.map(succeeded) == true
    }

    /// Whether another blocked client may have got the element.
    private func hasRival(_ waiter: Exchange, on key: Int, during pusher: Exchange) -> Bool {
        history.exchanges.contains { other in
            guard case .step(.command(let command)) = other.request, command.verb.isBlocking else { return false }
            return other !== waiter && other.reply != .null && command.keys.contains(key)
                && other.arrived < pusher.answered && other.answered > pusher.arrived
        }
    }
}
