package import KVBase
import KVEnvironment
package import KVRequests

/// The nodes' answers to one question, in the order of their arrival.
package typealias PeerAnswers = [(node: NodeID, answer: Result<[UInt8], ServiceError>)]

extension PeerCalls {
    /// Sends a question to several nodes, and calls `completion` once every call has ended.
    ///
    /// `timeoutNanoseconds` applies to each call, and a node extends it while it works on a lengthy question.
    /// `patienceNanoseconds` bounds the whole wait, and omits the nodes that are late.
    package func callAll(
        _ nodes: [NodeID],
        _ topic: PeerTopic,
        _ payload: [UInt8],
        timeoutNanoseconds: UInt64? = nil,
        patienceNanoseconds: UInt64? = nil,
        completion: @escaping @Sendable (PeerAnswers) -> Void
    ) {
        assert(home.isCurrentOrIdle)
        guard !nodes.isEmpty else { return completion([]) }
        let gathering = Gathering(completion)
        gathering.timer = patienceNanoseconds.map { home.schedule(afterNanoseconds: $0) { gathering.end() } }
        for node in nodes {
            call(node, topic, payload, timeoutNanoseconds: timeoutNanoseconds) {
                gathering.answers.append((node, $0))
                if gathering.answers.count == nodes.count { gathering.end() }
            }
        }
    }
}

/// SENDABLE: touched on the home scheduler only.
private final class Gathering: @unchecked Sendable {
    var answers: PeerAnswers = []
    var timer: (any ScheduledJob)?
    private var completion: ((PeerAnswers) -> Void)?

    init(_ completion: @escaping (PeerAnswers) -> Void) { self.completion = completion }

    func end() {
        timer.take()?.cancel()
        completion.take()?(answers)
    }
}
