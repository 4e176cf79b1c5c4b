import KVEnvironment
import KVSimulation
import Synchronization
import Testing

@testable import KVReplication

struct AnswerGateTests {
    /// Runs each job inline, so the reads always finish before the home scheduler runs.
    private final class EagerWorker: WorkerPool {
        func submit(_ job: @escaping @Sendable () -> Void) { job() }
    }

    private struct Progress {
        var readCount = 0
        var delivered: [Int] = []
        var waitingCountMax = 0
    }

    @Test(arguments: [(1, 20), (40, 3), (500, 1)])
    func `reads pause while their answers exceed the bound, and all are delivered`(bytes: Int, waitingCountMax: Int) {
        let world = SimulatedWorld(seed: 1)
        let home = world.makeScheduler("home", in: SimulatedDomain("node"))
        let (gate, worker) = (AnswerGate(bytesMax: 100), EagerWorker())
        let progress = Mutex(Progress())
        for number in 0..<20 {
            gate.submit(to: worker, home: home) {
                progress.withLock {
                    $0.readCount += 1
                    $0.waitingCountMax = max($0.waitingCountMax, $0.readCount - $0.delivered.count)
                }
                return (number, bytes)
            } deliver: { number in
                progress.withLock { $0.delivered.append(number) }
            }
        }
        #expect(world.runUntilIdle())
        #expect(progress.withLock { $0.delivered } == Array(0..<20))
        #expect(progress.withLock { $0.waitingCountMax } == waitingCountMax)
    }
}
