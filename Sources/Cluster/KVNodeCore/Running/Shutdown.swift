/// The progress of a graceful stop.
///
///     running ──▶ handing over ──▶ draining ──▶ closing
///
/// Phases only advance, and the handover may be skipped.
package struct Shutdown {
    package enum Phase: UInt8 {
        case running
        /// Leadership goes to other nodes; requests are still served.
        case handingOver
        /// New requests are refused; accepted writes may still commit.
        case draining
        /// Ticks have ended, and the files are being closed.
        case closing
    }

    package private(set) var phase = Phase.running
    /// The number of stop requests that are being checked or were accepted.
    private var requestCount = 0

    /// Whether the node is stopping, or may decide to stop at any moment.
    package var isImminent: Bool { phase != .running || requestCount > 0 }

    var refusesRequests: Bool { phase == .draining || phase == .closing }

    package mutating func stopRequested() { requestCount += 1 }

    package mutating func stopRefused() { requestCount -= 1 }

    /// Advances to the given phase; returns false if the shutdown has already reached or passed that phase.
    @discardableResult
    package mutating func advance(to next: Phase) -> Bool {
        guard next.rawValue > phase.rawValue else { return false }
        phase = next
        return true
    }
}
