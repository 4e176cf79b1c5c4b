/// Classifies an error reply by whether the request can be retried.
package enum ReplyCode: Equatable {
    /// The request had no effect, and may succeed later or on another node.
    case retryable
    /// The request may or may not have taken effect.
    case unknown
    /// The request had no effect, and a retry would fail too.
    case final

    package init(_ code: String, _ message: String) {
        switch code {
        case "CLUSTERDOWN", "TRYAGAIN", "OVERLOADED", "DISKFULL", "LOADING", "MASTERDOWN", "READONLY", "MOVED", "ASK":
            self = .retryable
        case "UNKNOWN": self = .unknown
        // Another caller's command has failed on the same connection, and this write does not depend on it.
        case "ERR" where message.hasPrefix("the write was not run"): self = .retryable
        default: self = .final
        }
    }
}

/// Exponential backoff.
package struct BackOff {
    private var wait: Duration
    private let longest: Duration

    package init(from shortest: Duration, to longest: Duration) {
        wait = shortest
        self.longest = longest
    }

    package mutating func next() -> Duration {
        defer { wait = min(wait * 2, longest) }
        return wait
    }
}

extension Duration {
    /// Whole milliseconds, rounded towards zero and clamped to the range of `Int64`.
    var milliseconds: Int64 {
        let (seconds, attoseconds) = components
        let (whole, overflow) = seconds.multipliedReportingOverflow(by: 1000)
        return overflow ? (seconds < 0 ? .min : .max) : whole + attoseconds / 1_000_000_000_000_000
    }
}
