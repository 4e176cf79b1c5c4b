import KVBase
import KVRequests

/// The reads that were given to workers and have no answer yet.
///
/// A worker cannot be called back from a disk that hangs. The replica takes the read away instead, and drops the
/// worker's answer if it ever arrives.
///
/// SENDABLE: touched on the home scheduler only.
final class WorkerReads: @unchecked Sendable {
    private var running: [UInt64: HeldRequest] = [:]
    private var lastNumber: UInt64 = 0
    /// The reads that met a disk error, and wait until another replica can serve them.
    private var failed: [(read: HeldRequest, error: ServiceError, deadline: UInt64)] = []

    var hasFailed: Bool { !failed.isEmpty }

    /// Returns the number to pass to `end`.
    func begin(_ read: HeldRequest) -> UInt64 {
        lastNumber += 1
        running[lastNumber] = read
        return lastNumber
    }

    /// Returns whether the read still needs the worker's answer.
    func end(_ number: UInt64) -> Bool { running.removeValue(forKey: number) != nil }

    func keep(_ read: HeldRequest, failedWith error: ServiceError, until deadline: UInt64) {
        failed.append((read, error, min(deadline, read.origin.deadline)))
    }

    func takeAll() -> [HeldRequest] { takeFailed(dueBy: .max).map(\.read) + takeRunning(dueBy: .max) }

    /// Removes and returns the running reads whose deadline is at most `time`, oldest first.
    func takeRunning(dueBy time: UInt64) -> [HeldRequest] {
        let numbers = running.compactMap { $0.value.origin.deadline <= time ? $0.key : nil }
        return numbers.ordered().compactMap { running.removeValue(forKey: $0) }
    }

    /// Removes and returns the failed reads whose deadline is at most `time`.
    func takeFailed(dueBy time: UInt64) -> [(read: HeldRequest, error: ServiceError)] {
        defer { failed.removeAll { $0.deadline <= time } }
        return failed.filter { $0.deadline <= time }.map { ($0.read, $0.error) }
    }
}
