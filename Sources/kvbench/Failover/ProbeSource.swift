import Synchronization

/// Sends increments at a fixed rate, each to a new key, so that lost and duplicated writes can be detected.
final class ProbeSource: RequestSource {
    enum Outcome: UInt8 {
        case underWay
        case acknowledged
        /// Refused with an error that guarantees that nothing was written.
        case refused
        /// The write may have been applied, or may still be.
        case unknown
    }

    private struct State {
        var events: [ProbeEvent] = []
        var outcomes: [Outcome] = []
        var failures: [String: UInt64] = [:]
        /// The number of increments that returned more than 1, which means that they were applied twice.
        var answeredTwice: UInt64 = 0
        var isStopped = false
    }

    let name: String
    private let state = Mutex(State())
    private let begin: UInt64
    private let interval: Double

    /// Creates a probe that starts at the time `begin` and sends `rate` requests per second.
    ///
    /// Its keys have `name` as their prefix.
    init(name: String, rate: Double, begin: UInt64) {
        self.name = name
        self.begin = begin
        interval = 1e9 / rate
    }

    /// Stops issuing requests; thread-safe.
    func stop() { state.withLock { $0.isStopped = true } }

    /// Thread-safe.
    var eventCount: Int { state.withLock { $0.events.count } }

    /// The events from index `start` on; thread-safe.
    func events(from start: Int) -> [ProbeEvent] { state.withLock { Array($0.events[start...]) } }

    /// The outcome of each request; thread-safe.
    var outcomes: [Outcome] { state.withLock { $0.outcomes } }

    var failures: [String: UInt64] { state.withLock { $0.failures } }

    var answeredTwice: UInt64 { state.withLock { $0.answeredTwice } }

    func nextDue(_ now: UInt64) -> UInt64? {
        state.withLock { state in
            state.isStopped ? nil : begin + UInt64(Double(state.outcomes.count) * interval)
        }
    }

    func issue(into queue: ByteQueue, due: UInt64) -> UInt64 {
        let number = state.withLock { state in
            state.outcomes.append(.underWay)
            return state.outcomes.count - 1
        }
        Array("\(name)\(number)".utf8).withUnsafeBytes { queue.appendIncrement($0) }
        return UInt64(number)
    }

    func completed(_ request: IssuedRequest, _ reply: ScannedReply, now: UInt64) {
        let number = Int(request.tag)
        state.withLock { state in
            switch reply.kind {
            case .integer(let value):
                state.outcomes[number] = .acknowledged
                if value != 1 { state.answeredTwice += 1 }
                state.events.append(ProbeEvent(nanoseconds: now, succeeded: true))
            default:
                let code = reply.errorCode
                state.outcomes[number] = code == "UNKNOWN" ? .unknown : .refused
                state.failures[code, default: 0] += 1
                state.events.append(ProbeEvent(nanoseconds: now, succeeded: false))
            }
        }
    }

    func failed(_ request: IssuedRequest, _ failure: RequestFailure, now: UInt64) {
        state.withLock { state in
            state.outcomes[Int(request.tag)] = .unknown
            state.failures["\(failure)", default: 0] += 1
            state.events.append(ProbeEvent(nanoseconds: now, succeeded: false))
        }
    }
}
