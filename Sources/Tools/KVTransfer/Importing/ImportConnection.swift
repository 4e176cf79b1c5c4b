import KVClient
import NIOCore

enum ImportConnectionEvent: Sendable {
    case connected(RESPConnection)
    case connectFailed(String)
    /// A batch of replies in request order, with the arrival time of the last reply.
    case replies([RESPValue], at: ContinuousClock.Instant)
    case lost(ClientError)
}

/// Collects one connection's replies and posts them in batches.
///
/// SENDABLE: `gathered` is touched only on the connection's event loop.
final class ImportReplySink: RESPReplySink, @unchecked Sendable {
    private let post: @Sendable (ImportConnectionEvent) -> Void
    private var gathered: [RESPValue] = []

    init(post: @escaping @Sendable (ImportConnectionEvent) -> Void) {
        self.post = post
    }

    func received(_ reply: RESPValue, for number: UInt64) {
        gathered.append(reply)
    }

    func failed(_ numbers: Range<UInt64>, _ error: ClientError) {
        paused()
        post(.lost(error))
    }

    func paused() {
        guard !gathered.isEmpty else { return }
        post(.replies(gathered, at: ContinuousClock.now))
        gathered = []
    }
}

/// An import's connection to one endpoint, and the records in flight on it.
///
/// Only the import's thread uses it.
struct ImportConnection {
    enum State {
        case down(until: ContinuousClock.Instant)
        case connecting
        case up(RESPConnection, ImportReplySink)
    }

    let endpoint: Endpoint
    private(set) var state: State
    /// Increases with each connection attempt, so that late events from an old connection can be ignored.
    private(set) var generation = 0
    /// Sequence numbers in the order in which they were sent.
    private(set) var inFlight = CircularBuffer<UInt64>()
    private(set) var lastFailure: String?
    private(set) var failures = 0
    private var backOff = ImportConnection.freshBackOff
    private var nextNumber: UInt64 = 0

    init(_ endpoint: Endpoint, at now: ContinuousClock.Instant) {
        self.endpoint = endpoint
        state = .down(until: now)
    }

    private static var freshBackOff: BackOff { BackOff(from: .milliseconds(20), to: .seconds(1)) }

    var isUp: Bool { if case .up = state { true } else { false } }

    /// When to reconnect; nil unless the connection is down.
    var connectAt: ContinuousClock.Instant? { if case .down(let until) = state { until } else { nil } }

    /// Starts a connection attempt, and returns the generation for its events.
    mutating func connecting() -> Int {
        generation += 1
        state = .connecting
        return generation
    }

    mutating func connected(_ connection: RESPConnection, _ sink: ImportReplySink) {
        state = .up(connection, sink)
    }

    mutating func connectFailed(_ why: String, at now: ContinuousClock.Instant) {
        lastFailure = why
        failures += 1
        state = .down(until: now + backOff.next())
    }

    /// Marks the connection as lost, and returns the sequence numbers that were in flight.
    mutating func lost(_ why: String, at now: ContinuousClock.Instant) -> CircularBuffer<UInt64> {
        defer { inFlight.removeAll() }
        if case .up(let connection, _) = state { connection.close() }
        lastFailure = why
        state = .down(until: now + backOff.next())
        return inFlight
    }

    mutating func send(_ commands: RESPCommands, _ sequences: [UInt64]) {
        guard case .up(let connection, let sink) = state else {
            preconditionFailure("sending on \(endpoint), which is down")
        }
        inFlight.append(contentsOf: sequences)
        connection.submit(commands, numberedFrom: nextNumber, to: sink)
        nextNumber += UInt64(commands.count)
    }

    /// Removes and returns the oldest request in flight, to which the next reply belongs.
    mutating func answered() -> UInt64? { inFlight.popFirst() }

    /// Resets the reconnection backoff after the endpoint has stored a record.
    mutating func proved() { backOff = Self.freshBackOff }

    mutating func close() {
        if case .up(let connection, _) = state { connection.close() }
        state = .down(until: ContinuousClock.now + .seconds(3600))
    }
}
