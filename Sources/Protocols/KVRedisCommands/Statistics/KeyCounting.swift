import KVAdminModel
import KVBase
import KVRequests
import KVService

/// Decides when to count the keys for INFO.
///
/// Monitoring tools call INFO often, and counting reads much data, so the result is reused until a write is applied.
/// After a write, the keys are counted again on demand if the last count was quick. If it was slow, counting is
/// throttled to 1 % of the time, and callers get the previous result in between.
struct KeyCounting {
    /// Identifies a version of the data.
    ///
    /// If two values are equal, the key count has not changed between them.
    struct Moment: Equatable, Sendable {
        /// The applied index of each group on this node.
        var applied: [GroupID: LogIndex] = [:]
        var slots: SlotSet?
        /// The time of the request, set only if some keys are stored on other nodes.
        ///
        /// This node cannot see writes to those keys, so every request must count as a new version of the data.
        var askedAt: UInt64?

        init(_ groups: [NodeStatus.Group], _ slots: SlotSet? = nil) {
            for group in groups { applied[GroupID(reported: group.id)] = group.appliedIndex }
            applied[.controller] = nil
            self.slots = slots
        }
    }

    /// How a request for the key count is answered: from an earlier result, or by waiting for a new one.
    enum Answer: Equatable {
        case known(KeyCensus)
        /// The caller gets the result of the count that is in progress or is about to start.
        case present
        /// The caller must wait for the next count, because the one in progress may have missed the client's writes.
        case next
    }

    /// If counting the keys takes longer than this many nanoseconds, further counting is throttled.
    static let quickMax: UInt64 = 50_000_000

    private(set) var last: (count: KeyCensus, moment: Moment)?
    /// The version of the data that is being counted; nil if no count is running.
    private(set) var present: Moment?
    private var next: Moment?
    private var startedAt: UInt64 = 0
    private var isQuick = true
    /// The earliest time at which the keys may be counted again, if counting them was slow last time.
    private var dueAt: UInt64 = 0

    /// Decides how to answer a request for the key count.
    ///
    /// If this call changes `self.present`, the caller must start counting the keys.
    mutating func ask(_ moment: Moment, now: UInt64) -> Answer {
        if let last, last.moment == moment { return .known(last.count) }
        if let present {
            if present == moment { return .present }
            guard isQuick || last == nil else { return .known(last?.count ?? KeyCensus()) }
            next = moment
            return .next
        }
        if isQuick || now >= dueAt { begin(moment, now: now) }
        if let last, !isQuick { return .known(last.count) }
        return .present
    }

    /// Stores the result of the key count that has just ended; `count` is nil if counting failed.
    ///
    /// If the `present` property is not nil afterwards, the caller must start another count.
    mutating func end(_ count: KeyCensus?, now: UInt64) {
        guard let moment = present else { return }
        if let count { last = (count, moment) }
        let took = now - min(now, startedAt)
        isQuick = took <= Self.quickMax
        dueAt = now + 100 * took
        present = nil
        if let next { begin(next, now: now) }
        next = nil
    }

    private mutating func begin(_ moment: Moment, now: UInt64) { (present, startedAt) = (moment, now) }
}
