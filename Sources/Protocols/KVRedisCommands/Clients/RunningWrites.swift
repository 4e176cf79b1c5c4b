import NIOCore
import Synchronization

/// Waits for the writes that paused or killed clients have begun.
///
/// Redis runs one command at a time, so its data stands still once CLIENT PAUSE or KILL is answered.
final class RunningWrites: Sendable {
    typealias Completion = @Sendable (_ hasTimedOut: Bool) -> Void

    private static let pollInterval = TimeAmount.milliseconds(1)

    private let busyLoopCount: Atomic<Int>
    private let hasTimedOut = Atomic(false)
    private let completion: Completion

    private init(loopCount: Int, _ completion: @escaping Completion) {
        busyLoopCount = Atomic(loopCount)
        self.completion = completion
    }

    /// Calls `stop` for each session on its loop, and then `completion` on any thread, at the latest after `patience`.
    static func wait(
        in sessions: [RedisSession],
        atMost patience: TimeAmount,
        after stop: @escaping @Sendable (RedisSession) -> Void,
        then completion: @escaping Completion
    ) {
        let byLoop = Dictionary(grouping: sessions) { ObjectIdentifier($0.loop) }.values
        guard !byLoop.isEmpty else { return completion(false) }
        let wait = RunningWrites(loopCount: byLoop.count, completion)
        for sessions in byLoop {
            let eventLoop = sessions[0].eventLoop
            sessions[0].onLoop {
                sessions.forEach(stop)
                wait.poll(sessions, on: eventLoop, until: eventLoop.now + patience)
            }
        }
    }

    private func poll(_ sessions: [RedisSession], on eventLoop: any EventLoop, until deadline: NIODeadline) {
        let busy = sessions.filter(\.hasRunningWrite)
        if !busy.isEmpty, eventLoop.now < deadline {
            eventLoop.scheduleTask(in: Self.pollInterval) { self.poll(busy, on: eventLoop, until: deadline) }
            return
        }
        if !busy.isEmpty { hasTimedOut.store(true, ordering: .relaxed) }
        if busyLoopCount.subtract(1, ordering: .acquiringAndReleasing).newValue == 0 {
            completion(hasTimedOut.load(ordering: .relaxed))
        }
    }
}

extension RedisSession {
    /// Whether a write has left this session without an outcome; a blocked command counts only while its wait ends.
    fileprivate var hasRunningWrite: Bool {
        guard !isClosed else { return false }
        if sequencer.hasOpenSequence || (blocking.blockedSequence != nil && !blocking.isBlocked) { return true }
        let end = max(replies.head, sequencer.waiting.first?.number ?? replies.tail)
        return (replies.head..<end).contains {
            $0 != blocking.blockedSequence && !replies[$0].isDone && replies.mayWrite($0)
        }
    }
}
