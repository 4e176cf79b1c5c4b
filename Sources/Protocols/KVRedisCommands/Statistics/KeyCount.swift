import KVAdminModel
import KVBase
import KVRequests
import KVService
import NIOCore
import Synchronization

/// Counts the keys for INFO, and limits how long callers wait for the result.
///
/// `KeyCounting` decides when a new count is needed.
final class KeyCount: Sendable {
    typealias Answer = @Sendable (KeyCensus?) -> Void

    private struct State {
        var counting = KeyCounting()
        /// The callers that are waiting for the count in progress, keyed by caller id.
        var waiting: [UInt64: Answer] = [:]
        var waitingForNext: [UInt64: Answer] = [:]
        var lastAsked: UInt64 = 0
    }

    /// How long a caller waits for a count.
    private static let patience = TimeAmount.milliseconds(500)
    private let state = Mutex(State())

    /// The result of the last count that has ended.
    var previous: KeyCensus? { state.withLock { $0.counting.last?.count } }

    /// Calls the `answer` closure once, with a key count that is at least as recent as `moment`.
    ///
    /// If counting takes too long, the closure gets the previous count instead, or nil if there is none.
    func ask(
        _ service: any KeyValueService,
        at moment: KeyCounting.Moment,
        on loop: any EventLoop,
        _ answer: @escaping Answer
    ) {
        let now = NIODeadline.now().uptimeNanoseconds
        let (known, number, begins) = state.withLock { state -> (KeyCensus?, UInt64?, KeyCounting.Moment?) in
            let before = state.counting.present
            let decision = state.counting.ask(moment, now: now)
            let begins = before == nil ? state.counting.present : nil
            if case .known(let count) = decision { return (count, nil, begins) }
            state.lastAsked += 1
            if decision == .present {
                state.waiting[state.lastAsked] = answer
            } else {
                state.waitingForNext[state.lastAsked] = answer
            }
            return (nil, state.lastAsked, begins)
        }
        if let number {
            loop.scheduleTask(in: Self.patience) { [self] in giveUp(number) }
        } else {
            answer(known)
        }
        if let begins { count(service, begins) }
    }

    private func giveUp(_ number: UInt64) {
        let (answer, last) = state.withLock { state in
            let waiting = state.waiting.removeValue(forKey: number)
            return (waiting ?? state.waitingForNext.removeValue(forKey: number), state.counting.last?.count)
        }
        answer?(last)
    }

    private func count(_ service: any KeyValueService, _ moment: KeyCounting.Moment) {
        service.estimateKeys(in: moment.slots) { [self] result in
            let now = NIODeadline.now().uptimeNanoseconds
            let (count, answers, next) = state.withLock { state in
                // If counting failed, the previous count is kept.
                state.counting.end(try? result.get(), now: now)
                defer { (state.waiting, state.waitingForNext) = (state.waitingForNext, [:]) }
                return (state.counting.last?.count, state.waiting, state.counting.present)
            }
            for answer in answers.values { answer(count) }
            if let next { self.count(service, next) }
        }
    }
}

extension KeyCounting.Moment {
    /// The version of the data that a node with this status would count now.
    init(of status: NodeStatus, _ slots: SlotSet?) {
        self.init(status.groups, slots)
        let remote = Set(status.locations.filter { !$0.nodes.contains(status.node) }.map(\.id))
        let countsRemoteKeys = status.slotRanges.contains { range in
            remote.contains(range.group.description) && slots?.overlaps(range.first..<range.last + 1) != false
        }
        if countsRemoteKeys { askedAt = NIODeadline.now().uptimeNanoseconds }
    }
}
