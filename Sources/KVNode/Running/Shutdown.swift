/// The progress of a graceful stop.
///
///     running ──▶ handing over ──▶ draining ──▶ closing
///
/// Phases only advance, and the handover may be skipped.
struct Shutdown {
    enum Phase: UInt8 {
        case running
        /// Leadership goes to other nodes; requests are still served.
        case handingOver
        /// New requests are refused; accepted writes may still commit.
        case draining
        /// Ticks have ended, and the files are being closed.
        case closing
    }

    private(set) var phase = Phase.running

    var refusesRequests: Bool { phase == .draining || phase == .closing }

    /// Returns false if the node has already reached or passed that phase.
    @discardableResult
    mutating func advance(to next: Phase) -> Bool {
        guard next.rawValue > phase.rawValue else { return false }
        phase = next
        return true
    }
}
