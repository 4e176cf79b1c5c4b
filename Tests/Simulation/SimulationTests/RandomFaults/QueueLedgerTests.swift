import KVClusterSimulation
import Testing

struct QueueLedgerTests {
    private let a = JobQueue("a")
    private let b = JobQueue("b")
    private let done = JobQueue("done")
    private var ledger = QueueLedger()

    init() {
        ledger.push(1, to: a, isCertain: true)
        ledger.push(2, to: b, isCertain: true)
        ledger.push(3, to: b, isCertain: false)
    }

    private func broken(_ contents: [JobQueue: [Int]]) -> String? {
        do { try ledger.check(contents) } catch { return error.invariant }
        return nil
    }

    @Test mutating func `an element is either delivered once or still queued`() {
        #expect(broken([a: [1], b: [2]]) == nil)
        #expect(broken([b: [2, 3]]) == "no element is lost")
        #expect(broken([a: [1, 1], b: [2]]) == "no element is delivered twice")
        ledger.deliver(1, to: .init([a, b]))
        #expect(broken([b: [2, 3]]) == nil)
        #expect(broken([a: [1], b: [2]]) == "no element is delivered twice")
        ledger.deliver(1, to: .init([a]))
        #expect(broken([b: [2]]) == "no element is delivered twice")
    }

    @Test mutating func `each wait with an unknown outcome excuses one element of its own queues`() {
        ledger.excuse(.init([a, b]))
        #expect(broken([a: [1]]) == nil)
        #expect(broken([:]) == "no element is lost")
        ledger.excuse(.init([a]))
        #expect(broken([:]) == nil)
    }

    @Test mutating func `a move never loses its element, whatever its client hears`() {
        #expect(broken([b: [2], done: [1]]) == "no element is lost")
        ledger.excuse(.init([a], target: done))
        #expect(broken([b: [2], done: [1]]) == nil)
        #expect(broken([b: [2]]) == "no element is lost")
        ledger.deliver(2, to: .init([b], target: done))
        #expect(broken([a: [1]]) == "no element is lost")
        #expect(broken([a: [1], done: [2]]) == nil)
    }
}
