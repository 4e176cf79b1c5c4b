import KVBase
import KVRequests
import Testing

@testable import KVRouting

struct ForwardedRefusalsTests {
    private let refusals = UnreadRefusals()
    private let error = ServiceError(.diskFull, "no").stoppingWrite
    private let a = Slot(rawValue: 1)
    private let b = Slot(rawValue: 2)

    @Test func `a refusal stops only the later writes of its connection to its slot`() {
        let batch = refusals.oldest
        refusals.current.note(error, of: 7, in: a, order: 10)
        #expect(batch.stop([a], of: 7, order: 9) == nil)
        #expect(batch.stop([a], of: 8, order: 11) == nil)
        #expect(batch.stop([b], of: 7, order: 11) == nil)
        #expect(batch.stop([b, a], of: 7, order: 12) == error)
        #expect(batch.stop([b], of: 7, order: 13) == error)
    }

    @Test func `a refusal stops the batches that arrive before the answer to its probe`() throws {
        refusals.current.note(error, of: 7, in: a, order: 10)
        let probe = try #require(refusals.endTurn())
        let early = refusals.oldest
        probe.complete(0, Reply(.absent))
        #expect(early.stop([a], of: 7, order: 11) == error)
        #expect(refusals.oldest.isEmpty)
        #expect(refusals.endTurn() == nil)
    }
}
