import KVEnvironment
import KVRequests
import KVSimulation
import Synchronization
import Testing

@testable import KVReplication

struct AnswerGateTests {
    /// Runs each job inline, so the reads always finish before the home scheduler runs.
    private final class EagerWorker: WorkerPool {
        func submit(_ job: @escaping @Sendable () -> Void) { job() }
    }

    private final class Client: ReplySink, Requester {
        let abandonedEnd: UInt64

        init(abandoningBelow end: UInt64 = 0) { abandonedEnd = end }

        func complete(_ tag: UInt64, _ reply: borrowing Reply) {}
        func hasAbandoned(_ tag: UInt64) -> Bool { tag < abandonedEnd }
    }

    private struct Progress {
        var readCount = 0
        var delivered: [Int] = []
        var waitingCountMax = 0
    }

    @Test func `a read that its client has abandoned is answered without being run`() {
        let world = SimulatedWorld(seed: 1)
        let home = world.makeScheduler("home", in: SimulatedDomain("node"))
        let (gate, client) = (AnswerGate(), Client(abandoningBelow: 2))
        let progress = Mutex(Progress())
        for number in 0..<3 {
            let origin = Origin(sink: client, tag: UInt64(number), deadline: 0)
            gate.submit(for: origin, to: EagerWorker(), home: home) {
                progress.withLock { $0.readCount += 1 }
                return (number, 1)
            } deliver: { number in
                progress.withLock { $0.delivered.append(number ?? -1) }
            }
        }
        #expect(world.runUntilIdle())
        #expect(progress.withLock { $0.delivered == [-1, -1, 2] && $0.readCount == 1 })
    }

    @Test(arguments: [(1, 20), (40, 3), (500, 1)])
    func `reads pause while their answers exceed the bound, and all are delivered`(bytes: Int, waitingCountMax: Int) {
        let world = SimulatedWorld(seed: 1)
        let home = world.makeScheduler("home", in: SimulatedDomain("node"))
        let (gate, worker) = (AnswerGate(bytesMax: 100), EagerWorker())
        let progress = Mutex(Progress())
        for number in 0..<20 {
            gate.submit(for: Origin(sink: Client(), tag: 0, deadline: 0), to: worker, home: home) {
                progress.withLock {
                    $0.readCount += 1
                    $0.waitingCountMax = max($0.waitingCountMax, $0.readCount - $0.delivered.count)
                }
                return (number, bytes)
            } deliver: { number in
                progress.withLock { $0.delivered.append(number ?? -1) }
            }
        }
        #expect(world.runUntilIdle())
        #expect(progress.withLock { $0.delivered } == Array(0..<20))
        #expect(progress.withLock { $0.waitingCountMax } == waitingCountMax)
    }
}
