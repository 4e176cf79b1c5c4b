import KVAdminModel
import KVBase
import KVRequests
import KVService

/// Decides when the keys are counted for INFO, which monitors ask again and again: counting reads all data.
///
/// A count holds for as long as nothing was applied since. After that a quick one is done anew for whoever asks; one that takes long
/// is done for a hundredth of the time at most, and meanwhile the last is told.
struct KeyCounting {
    /// What a count is of: while this is the same, so is the count.
    struct Moment: Equatable, Sendable {
        /// How far each group was applied here.
        var applied: [GroupID: LogIndex] = [:]
        var slots: SlotSet?
        /// Set if other nodes hold some of the keys: their writes are not seen here, so no two moments are equal.
        var askedAt: UInt64?

        /// As a node stands.
        init(_ groups: [NodeStatus.Group], _ slots: SlotSet? = nil) {
            for group in groups { applied[GroupID(reported: group.id)] = group.appliedIndex }
            applied[.controller] = nil
            self.slots = slots
        }
    }

    /// What one who asks gets.
    enum Answer: Equatable {
        case known(KeyCensus)
        /// That of the count that is under way, or begins now.
        case present
        /// That of the one after it, since the present one may miss what the client has written.
        case next
    }

    /// The longest count that is quick, in nanoseconds.
    static let quickMax: UInt64 = 50_000_000

    private(set) var last: (count: KeyCensus, moment: Moment)?
    /// What is being counted.
    private(set) var present: Moment?
    private var next: Moment?
    private var startedAt: UInt64 = 0
    private var isQuick = true
    /// From when on a count that takes long may be done again.
    private var dueAt: UInt64 = 0

    /// Somebody asks; `present` has changed where a count has to begin.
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

    /// The count has ended, or failed without one: those who wait for the present one get `last`.
    ///
    /// `present` is what is counted next.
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
