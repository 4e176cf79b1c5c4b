/// One client call and its outcome.
package struct HistoryOperation<Call: Hashable & Sendable, Result: Sendable>: Sendable {
    package enum Outcome: Sendable {
        /// The client was answered at this moment.
        case completed(at: UInt64, Result)
        /// The client got no reply, so the call may take effect at any time after its start, or never.
        case unknown
        /// The client knows that the call did not take effect.
        case failed
    }

    /// The calling client.
    ///
    /// It has at most one call in flight, and stops after a call with an unknown outcome.
    package let process: Int
    /// The key that the operation accesses; each key is checked independently.
    package let key: String
    package let call: Call
    /// The invocation time; any increasing counter can serve as the clock.
    package let invokedAt: UInt64
    package var outcome: Outcome

    package init(process: Int, key: String, call: Call, invokedAt: UInt64, outcome: Outcome) {
        self.process = process
        self.key = key
        self.call = call
        self.invokedAt = invokedAt
        self.outcome = outcome
    }

    /// When the client was answered; nil if it was not.
    package var completedAt: UInt64? {
        if case .completed(let moment, _) = outcome { moment } else { nil }
    }

    var result: Result? {
        if case .completed(_, let result) = outcome { result } else { nil }
    }

    var isFailed: Bool {
        if case .failed = outcome { true } else { false }
    }
}
