import KVBase
import KVRequests
import KVTransport
import Testing

@testable import KVNodeCore

/// Asking several nodes, and sending orders to the leader of group 0.
struct CallingTests {
    private let bench: ComponentBench
    private let answers = Captured<PeerAnswers, Never>()

    init() throws { bench = try ComponentBench() }

    private func callPeers(patienceNanoseconds: UInt64? = nil) {
        bench.core.calls.callAll([NodeID(2), NodeID(3)], .report, [], patienceNanoseconds: patienceNanoseconds) {
            [answers] in answers.take(.success($0))
        }
        bench.run()
    }

    /// Sends an order, whose first attempt fails with `code`, and returns the number of attempts and the final error.
    private func order(
        _ repetition: ControllerClient.Repetition,
        failingWith code: ServiceError.Code
    )
        -> (attempts: Int, error: ServiceError?)
    {
        let outcome = Captured<Bool, ServiceError>()
        var attempts = 0
        bench.core.calls.handler = { _, _, _, reply in
            attempts += 1
            reply(attempts == 1 ? .failure(ServiceError(code, "no")) : .success([]))
        }
        bench.core.controllerClient.sendToLeader(.record, repetition) {
            ControllerClient.Attempt([]) { _ in outcome.take(.success(true)) }
        } failed: {
            outcome.take(.failure($0))
        }
        bench.run(for: .seconds(1))
        #expect((outcome.value == nil) != (outcome.error == nil))
        return (attempts, outcome.error)
    }

    @Test func `the answers of all nodes come together, including failures`() {
        bench.connect(NodeID(3))
        callPeers()
        #expect(answers.value == nil)
        bench.answer([7])
        #expect(answers.value?.map(\.node) == [NodeID(2), NodeID(3)])
        #expect(answers.value?.map { try? $0.answer.get() } == [nil, [7]])
    }

    @Test func `a node that answers after the patience has ended is omitted`() {
        bench.connect(NodeID(3))
        callPeers(patienceNanoseconds: 100_000_000)
        bench.run(for: .milliseconds(200))
        bench.answer([7])
        #expect(answers.value?.map(\.node) == [NodeID(2)])
    }

    @Test func `a harmless order is repeated after a timeout`() {
        let (attempts, error) = order(.harmless, failingWith: .timeout)
        #expect(attempts == 2 && error == nil)
    }

    @Test(arguments: [ServiceError.Code.timeout, .unavailable])
    func `a harmful order is not repeated if it may have been applied`(code: ServiceError.Code) {
        let (attempts, error) = order(.harmful(advice: "look"), failingWith: code)
        #expect(attempts == 1 && error?.code == .unknownOutcome && error?.message == "look (no)")
    }

    @Test func `a harmful order is repeated after a refusal`() {
        let (attempts, error) = order(.harmful(advice: "look"), failingWith: .notLeader)
        #expect(attempts == 2 && error == nil)
    }
}
