import DequeModule
import KVBase
import KVRaft

/// A replica's log writes in flight, and the messages that must not leave before those writes are durable.
struct LogDurability {
    private(set) var writesInFlight = 0
    /// When the log last made progress: a write finished, or a write started on an idle log.
    private var progressedAt: UInt64 = 0
    private var durableTicket: UInt64 = 0
    private var held: Deque<(ticket: UInt64, messages: [Message])> = []
    /// The last commit index that was logged in a separate write, without entries; it may not be durable yet.
    private var recordedCommit: LogIndex = 0

    mutating func writeStarted(at now: @autoclosure () -> UInt64) {
        if writesInFlight == 0 { progressedAt = now() }
        writesInFlight += 1
    }

    /// - Precondition: writes finish in the order of their tickets.
    mutating func writeFinished(_ ticket: UInt64, at now: UInt64) {
        precondition(ticket > durableTicket, "ticket \(ticket) after \(durableTicket)")
        durableTicket = ticket
        writesInFlight -= 1
        progressedAt = now
    }

    /// When the log last made progress; nil if no write is in flight.
    var waitingSince: UInt64? { writesInFlight > 0 ? progressedAt : nil }

    /// Whether writes are in flight and none has finished for longer than `nanoseconds`.
    func isStalled(longerThan nanoseconds: UInt64, at now: UInt64) -> Bool {
        writesInFlight > 0 && now > progressedAt + nanoseconds
    }

    /// Holds messages back until the log write with this ticket is durable.
    ///
    /// Returns false if that write is already durable, so that the caller can send the messages immediately.
    mutating func hold(_ messages: [Message], until ticket: UInt64) -> Bool {
        guard ticket > durableTicket else { return false }
        held.append((ticket, messages))
        return true
    }

    /// Removes and returns the oldest held messages; returns nil if there are none, or their log write is not durable
    /// yet.
    mutating func takeReleased() -> [Message]? {
        guard let first = held.first, first.ticket <= durableTicket else { return nil }
        held.removeFirst()
        return first.messages
    }

    /// Whether `commit` has been written or queued; `logged` is the commit index that the log already holds.
    func hasRecorded(commit: LogIndex, logged: LogIndex) -> Bool { commit <= max(recordedCommit, logged) }

    /// Returns whether the caller must now log `commit` in a separate write; true at most once per index.
    mutating func beginRecording(commit: LogIndex, logged: LogIndex) -> Bool {
        guard writesInFlight == 0, !hasRecorded(commit: commit, logged: logged) else { return false }
        recordedCommit = commit
        return true
    }
}
