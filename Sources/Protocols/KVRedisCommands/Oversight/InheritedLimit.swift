import KVBase

/// Decides whether a change of policy may put keys under a limit that was not chosen for them.
///
/// A node's own `maxmemory` counts that node's compressed files, but the same number in a rule counts the whole
/// cluster before compression. Likewise, a database that loses its rule begins to count toward `maxmemory`. Either
/// change could evict keys that were within their limit.
struct InheritedLimit: Equatable, Sendable {
    enum Verdict: Equatable {
        case fits
        case undecided
        /// The reason, for the client.
        case refused(String)
    }

    /// The databases that come under the limit.
    let databases: DatabaseSet
    let bytesMax: UInt64
    /// The size of the keys that already count toward the limit; nil if the limit has been this node's own.
    let usedBytes: UInt64?

    /// Judges the size of `databases` before compression, which is a lower bound unless `isComplete` is set.
    ///
    /// `storedBytes` is the size that this node's own limit counts.
    func verdict(measuredBytes: UInt64, isComplete: Bool, storedBytes: UInt64) -> Verdict {
        // A node above its own limit is meant to evict, so it is enough that both ways of counting roughly agree.
        // Otherwise, leave a margin for the error of the leaders' estimate.
        let isExceeded = usedBytes == nil && storedBytes > bytesMax
        let room = isExceeded ? storedBytes + storedBytes / 10 : bytesMax - bytesMax / 50
        let total = measuredBytes + (usedBytes ?? 0)
        guard measuredBytes > 0, total > room else { return isComplete ? .fits : .undecided }
        return .refused(
            "the change could evict keys: maxmemory is \(bytesMax) bytes, and would then count"
                + " \(isComplete ? "" : "at least ")\(total) bytes, the size of the keys in the whole cluster before"
                + " compression. \(Self.remedy)"
        )
    }

    /// The reason for a refusal if the keys cannot be measured.
    func refusal(unmeasured cause: String) -> String {
        "cannot tell whether the keys, before compression, fit the maxmemory of \(bytesMax) bytes (\(cause)). \(Self.remedy)"
    }

    private static let remedy = "Set maxmemory in the same command; with 0, nothing is evicted and INFO shows the size"
}
