/// Threads that run jobs in parallel while the calling thread waits.
///
/// The loops are numbered from 0, which is the caller's own thread. Jobs may therefore use the caller's state without
/// locks, as long as no two jobs use the same part of it.
package protocol ParallelLoops: AnyObject, Sendable {
    /// The number of loops, including the caller's.
    var count: Int { get }

    /// Calls `job` once for each of `loops`, and returns when all calls have finished.
    ///
    /// If a loop has not started its job by the time the calling thread is free, the calling thread runs that job.
    /// `runner` is the loop that actually runs the job.
    func run(_ loops: [Int], _ job: @escaping @Sendable (_ loop: Int, _ runner: Int) -> Void)
}
