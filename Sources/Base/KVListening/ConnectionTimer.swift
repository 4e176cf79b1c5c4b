package import NIOCore
import NIOPosix

/// A connection's timeout, which stays cheap when thousands of connections have one.
///
/// To cancel a task, SwiftNIO searches all tasks of the loop. With a task for each connection, closing many connections
/// would take quadratic time and stall all clients. So timers that end at about the same time share a task.
///
/// A timer never fires early, and is rounded up by at most a 32nd of its length. Use it only on its event loop.
package struct ConnectionTimer {
    private final class Batch {
        var actions: [Int: () -> Void] = [:]
        var addedCount = 0

        /// Runs the actions in order, looking each one up again because an action may cancel a later one.
        func fire() { for number in 0..<addedCount { actions.removeValue(forKey: number)?() } }
    }

    /// SENDABLE: each loop has its own instance, which only that loop touches.
    private final class Batches: @unchecked Sendable {
        var byEnd: [NIODeadline: Batch] = [:]
    }

    private static let threadBatches = ThreadSpecificVariable<Batches>()

    private let batch: Batch
    private let number: Int

    @discardableResult
    package init(on loop: any EventLoop, in time: TimeAmount, _ action: @escaping () -> Void) {
        // An embedded loop has no thread of its own and only one connection, so its timers are not batched.
        let ownsThread = MultiThreadedEventLoopGroup.currentEventLoop === loop
        let end = ownsThread ? Self.end(of: time, from: loop.now) : loop.now + time
        let batches = ownsThread ? Self.batchesOfThread : Batches()
        if let existing = batches.byEnd[end] {
            batch = existing
        } else {
            batch = Batch()
            batches.byEnd[end] = batch
            loop.assumeIsolated().scheduleTask(deadline: end) { batches.byEnd.removeValue(forKey: end)?.fire() }
        }
        number = batch.addedCount
        batch.addedCount += 1
        batch.actions[number] = action
    }

    package func cancel() { batch.actions[number] = nil }

    /// Rounds the deadline up to a multiple of a power of two, so that timers of different lengths also share tasks.
    static func end(of time: TimeAmount, from now: NIODeadline) -> NIODeadline {
        let length = UInt64(max(0, time.nanoseconds))
        let mask = (UInt64.max >> (length / 32).leadingZeroBitCount) >> 1
        return .uptimeNanoseconds(min((now + time).uptimeNanoseconds + mask, UInt64(Int64.max)) & ~mask)
    }

    private static var batchesOfThread: Batches {
        if let batches = threadBatches.currentValue { return batches }
        let batches = Batches()
        threadBatches.currentValue = batches
        return batches
    }
}
