import KVListening
import NIOCore

/// Runs tasks on an event loop, so that a call, its connection and its answer stay on one thread.
///
/// SENDABLE: the only stored property is an event loop, which any thread may use.
final class LoopExecutor: TaskExecutor, @unchecked Sendable {
    private let loop: any EventLoop

    init(_ loop: any EventLoop) { self.loop = loop }

    func enqueue(_ job: consuming ExecutorJob) {
        let job = UnownedJob(job)
        loop.executeFairly { [self] in job.runSynchronously(on: asUnownedTaskExecutor()) }
    }
}
