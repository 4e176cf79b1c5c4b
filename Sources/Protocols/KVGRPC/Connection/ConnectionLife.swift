import NIOCore

/// Decides when a connection is pinged, asked to go away and closed.
///
/// A graceful shutdown takes two GOAWAY frames (RFC 9113, 6.8). The first asks the client to start no more calls. The
/// second names the last accepted call. New calls may still be in transit, so the second frame is sent only after the
/// client has answered a ping.
struct ConnectionLife {
    enum Step: Equatable {
        case ping
        /// Sends the first GOAWAY frame and a ping.
        case announceEnd
        case close
    }

    private enum Phase {
        case open
        case announced(deadline: NIODeadline)
        case draining(deadline: NIODeadline)
    }

    private let idleTimeout: TimeAmount
    private let keepaliveInterval: TimeAmount
    private let keepaliveTimeout: TimeAmount
    private let grace: TimeAmount
    private var phase = Phase.open
    private var heardAt: NIODeadline
    private var pingedAt: NIODeadline?
    /// When the connection was last seen to have an open call.
    private var busyAt: NIODeadline

    init(_ settings: GRPCSettings, now: NIODeadline) {
        (idleTimeout, grace) = (TimeAmount(settings.idleTimeout), TimeAmount(settings.stopDeadline))
        keepaliveInterval = TimeAmount(settings.keepaliveInterval)
        keepaliveTimeout = TimeAmount(settings.keepaliveTimeout)
        (heardAt, busyAt) = (now, now)
    }

    var isEnding: Bool { if case .open = phase { false } else { true } }

    /// Whether the connection may close as soon as it has no call.
    var isDraining: Bool { if case .draining = phase { true } else { false } }

    mutating func heard(at now: NIODeadline) { (heardAt, pingedAt) = (now, nil) }

    mutating func callBegan(at now: NIODeadline) { busyAt = now }

    /// The step that is due, if any; call this about once a second.
    mutating func look(_ now: NIODeadline, hasCalls: Bool) -> Step? {
        switch phase {
        case .announced(let deadline), .draining(let deadline): return deadline <= now ? .close : nil
        case .open:
            if hasCalls { busyAt = now }
            if busyAt + idleTimeout <= now, !hasCalls { return end(now) }
            if let pingedAt { return pingedAt + keepaliveTimeout <= now ? end(now) : nil }
            guard heardAt + keepaliveInterval <= now else { return nil }
            pingedAt = now
            return .ping
        }
    }

    /// Begins a graceful shutdown of the connection, unless one is in progress.
    mutating func end(_ now: NIODeadline) -> Step? {
        guard case .open = phase else { return nil }
        phase = .announced(deadline: now + grace)
        return .announceEnd
    }

    /// Notes the answer to the ping of `announceEnd`, and returns whether the second GOAWAY frame is due.
    mutating func endWasAcknowledged() -> Bool {
        guard case .announced(let deadline) = phase else { return false }
        phase = .draining(deadline: deadline)
        return true
    }
}
