import KVBase
import KVRequests

/// The writes of one peer that this node has refused in one turn.
///
/// Until the peer has read those refusals, it may send further writes that they must stop. A forwarded batch therefore
/// holds the oldest refusals that its sender may not have read, and each object holds the later ones. They are freed with
/// the last batch that they concern. Use this class only on the home scheduler.
final class ForwardedRefusals {
    private struct Line: Hashable {
        let connection: UInt32
        let slot: Slot
    }

    /// The first refused write of each line, by its order of arrival.
    private var stops: [Line: (order: UInt64, error: ServiceError)] = [:]
    private var next: ForwardedRefusals?
    let number: UInt64

    init(number: UInt64 = 0) { self.number = number }

    /// Whether neither this turn nor a later one has a refusal.
    var isEmpty: Bool { stops.isEmpty }

    /// Ends the turn, and returns the object of the next one.
    func seal() -> ForwardedRefusals {
        let later = ForwardedRefusals(number: number + 1)
        next = later
        return later
    }

    func note(_ error: ServiceError, of connection: UInt32, in slot: Slot, order: UInt64) {
        let line = Line(connection: connection, slot: slot)
        if order < stops[line]?.order ?? .max { stops[line] = (order, error) }
    }

    /// Returns the error for writes that must be atomic, if a refusal stops one of them; they then stop later writes too.
    func stop(_ slots: [Slot], of connection: UInt32, order: UInt64) -> ServiceError? {
        for turn in sequence(first: self, next: \.next) {
            for slot in slots {
                guard let stop = turn.stops[Line(connection: connection, slot: slot)], stop.order < order else {
                    continue
                }
                for slot in slots { turn.note(stop.error, of: connection, in: slot, order: order) }
                return stop.error
            }
        }
        return nil
    }
}

/// Learns when a peer has read its refusals.
///
/// A probe follows the refusals on the same link. Writes that arrive after its answer have passed the peer's own check.
///
/// SENDABLE: touched on the home scheduler only.
final class UnreadRefusals: @unchecked Sendable {
    private(set) var oldest = ForwardedRefusals()
    private(set) var current: ForwardedRefusals

    init() { current = oldest }

    /// Ends the turn, and returns the receiver of the probe's answer; nil if no probe is needed.
    func endTurn() -> (any ReplySink)? {
        guard !current.isEmpty else { return nil }
        current = current.seal()
        // SENDABLE: the answer arrives on the home scheduler.
        nonisolated(unsafe) let later = current
        return CallbackSink { [self] _ in if later.number > oldest.number { oldest = later } }
    }
}
