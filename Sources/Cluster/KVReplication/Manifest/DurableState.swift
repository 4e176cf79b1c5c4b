package import KVEnvironment
import KVLog

/// A small durable value that is changed on the home scheduler and written whole by a worker.
///
/// Changes made during a write share the next write.
///
/// SENDABLE: touched on the home scheduler only; `write` runs on one worker at a time.
package final class DurableState<State: Sendable>: @unchecked Sendable {
    package typealias Completion = @Sendable ((any Error)?) -> Void

    /// The latest state; a change is durable only once its completion has been called without an error.
    package private(set) var state: State

    private let workers: any WorkerPool
    private let home: any Scheduler
    private let write: @Sendable (State) throws -> Void
    /// Whether a change waits until the disk has room, rather than failing.
    private let waitsForRoom: Bool
    private static var roomRetryNanoseconds: UInt64 { 500_000_000 }
    private var waiting: [Completion] = []
    private var isWriting = false
    private var last: (work: @Sendable () -> Void, completion: @Sendable () -> Void)?

    /// Wraps a state that is already durable; `write` must sync before it returns.
    ///
    /// With `waitsForRoom`, a write that finds the disk full is retried until it succeeds or `finish` is called.
    package init(
        _ state: State,
        workers: any WorkerPool,
        home: any Scheduler,
        waitsForRoom: Bool = false,
        write: @escaping @Sendable (State) throws -> Void
    ) {
        self.state = state
        self.workers = workers
        self.home = home
        self.write = write
        self.waitsForRoom = waitsForRoom
    }

    /// Changes the state; `completion` runs on the home scheduler once the change is durable or has failed.
    package func change(_ body: (inout State) -> Void, completion: @escaping Completion) {
        assert(home.isCurrentOrIdle)
        body(&state)
        waiting.append(completion)
        writeNext()
    }

    /// Waits until all changes so far are written, runs `work` on a worker, and then calls `completion` on the home
    /// scheduler.
    func finish(_ work: @escaping @Sendable () -> Void, completion: @escaping @Sendable () -> Void) {
        assert(home.isCurrentOrIdle)
        last = (work, completion)
        writeNext()
    }

    private func writeNext() {
        guard !isWriting else { return }
        guard !waiting.isEmpty else { return runLast() }
        isWriting = true
        let completions = waiting
        waiting = []
        let state = state
        workers.submit { [self] in
            let failure: (any Error)?
            do {
                try write(state)
                failure = nil
            } catch {
                failure = error
            }
            home.execute { [self] in
                if waitsForRoom, last == nil, let failure, Self.isNoSpace(failure) {
                    waiting = completions + waiting
                    _ = home.schedule(afterNanoseconds: Self.roomRetryNanoseconds) { [self] in
                        isWriting = false
                        writeNext()
                    }
                    return
                }
                isWriting = false
                for completion in completions { completion(failure) }
                writeNext()
            }
        }
    }

    private static func isNoSpace(_ error: any Error) -> Bool {
        switch error {
        case let error as FileError: error.reason == .noSpace
        case LogError.file(let error), LogError.poisoned(let error): error.reason == .noSpace
        default: false
        }
    }

    private func runLast() {
        guard let (work, completion) = last else { return }
        last = nil
        workers.submit { [home] in
            work()
            home.execute(completion)
        }
    }
}
