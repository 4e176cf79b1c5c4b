import KVEnvironment
import KVRequests
import Synchronization

/// Pauses the workers' reads while too many bytes of answers are waiting for delivery on the home scheduler.
///
/// The size of an answer is known only after the read. Without a pause, a thousand reads of large values would all be
/// in memory before the first reply is written.
final class AnswerGate: Sendable {
    private typealias Job = @Sendable () -> Void

    private struct State {
        var waitingBytes = 0
        var paused: [Job] = []
    }

    private let bytesMax: Int
    private let state = Mutex(State())

    /// Creates a gate with a soft limit of `bytesMax`; each worker can exceed the limit by one answer.
    init(bytesMax: Int = 4 << 20) { self.bytesMax = bytesMax }

    /// Runs `read` on a worker in its client's turn, and then `deliver` on the home scheduler.
    ///
    /// If the client has left by then, nothing is read, and the answer is nil.
    func submit<Answer: Sendable>(
        for origin: Origin,
        to workers: any WorkerPool,
        home: any Scheduler,
        read: @escaping @Sendable () -> (answer: Answer, bytes: Int),
        deliver: @escaping @Sendable (Answer?) -> Void
    ) {
        let interest = origin.sink.interest(in: origin.tag)
        let client = interest?.client ?? ObjectIdentifier(origin.sink)
        @Sendable func job() {
            if interest?.hasEnded == true { return home.execute { deliver(nil) } }
            if pausesUntilRoom({ workers.submit(for: client, job) }) { return }
            let (answer, bytes) = read()
            state.withLock { $0.waitingBytes += bytes }
            home.execute { [self] in
                deliver(answer)
                for resume in release(bytes) { resume() }
            }
        }
        workers.submit(for: client, job)
    }

    /// If too many bytes of answers are waiting, queues the given job to run later and returns true.
    private func pausesUntilRoom(_ resume: @escaping Job) -> Bool {
        state.withLock { state in
            guard state.waitingBytes > bytesMax else { return false }
            state.paused.append(resume)
            return true
        }
    }

    /// Subtracts delivered bytes; returns the paused reads, oldest first, if they may now resume.
    private func release(_ bytes: Int) -> [Job] {
        state.withLock { state in
            state.waitingBytes -= bytes
            return state.waitingBytes > bytesMax ? [] : exchange(&state.paused, with: [])
        }
    }
}
