import KVBase
import KVEnvironment
import KVNodeCore
import KVService

extension NodeCore {
    /// Runs the actions of a committed request, and calls `answer` once its messages have reached the other nodes.
    ///
    /// The client's next message may leave from another node, and would otherwise overtake them.
    func answer(after actions: [@Sendable () -> Void], _ answer: @escaping @Sendable () -> Void) {
        guard !actions.isEmpty else { return answer() }
        guard messages.wantedEvents.publishes else { return run(actions, then: answer) }
        // The messages must follow the keyspace events of their entry, which are reported after its answers.
        home.execute { [self] in
            run(actions, then: answer)
            turnEnd.ask()
        }
    }

    private func run(_ actions: [@Sendable () -> Void], then answer: @escaping @Sendable () -> Void) {
        let mark = messages.messageCount
        for action in actions { action() }
        let delivery = messages.awaitDelivery(after: mark) { [home, turnEnd] in
            home.execute {
                answer()
                turnEnd.ask()
            }
        }
        guard let delivery else { return answer() }
        // The request must not time out, because it has taken effect.
        _ = home.schedule(afterNanoseconds: settings.group.requestTimeoutNanoseconds / 2) { [messages] in
            messages.giveUp(delivery)
        }
    }
}
