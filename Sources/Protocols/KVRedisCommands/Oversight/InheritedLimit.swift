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
        /// The keys fit only if those of further databases fit this limit.
        case dependsOn(InheritedLimit)
        /// The reason, for the client.
        case refused(String)
    }

    /// The databases that come under the limit.
    let databases: DatabaseSet
    let bytesMax: UInt64
    /// A lower bound on the size of the other keys under the limit; nil if the limit has been this node's own.
    let usedBytes: UInt64?
    /// The databases of those other keys, unless `usedBytes` is their exact size.
    var others = DatabaseSet.none

    /// Up to about this many rows, the leaders know the exact size; above that, they estimate it from a sample.
    private static let exactRowsMax: UInt64 = 16_384

    /// The size up to which no key is evicted, even if the leaders' estimate errs.
    var safeBytes: UInt64 { bytesMax - bytesMax / 50 }

    /// Judges the size of `databases` before compression, which is a lower bound unless `isComplete` is set.
    ///
    /// `storedBytes` is the size that this node's own limit counts.
    func verdict(measuredBytes: UInt64, keyCount: UInt64, isComplete: Bool, storedBytes: UInt64) -> Verdict {
        // A node above its own limit is meant to evict, so it is enough that both ways of counting roughly agree.
        let isExceeded = usedBytes == nil && storedBytes > bytesMax
        // A large collection has a row for each page.
        let isExact = usedBytes == nil && keyCount + measuredBytes / 1_024 <= Self.exactRowsMax
        let room = isExceeded ? storedBytes + storedBytes / 10 : isExact ? bytesMax : safeBytes
        let total = measuredBytes + (usedBytes ?? 0)
        guard measuredBytes > 0, total > room else {
            guard isComplete else { return .undecided }
            guard measuredBytes > 0, others != .none else { return .fits }
            return .dependsOn(InheritedLimit(databases: others, bytesMax: bytesMax, usedBytes: measuredBytes))
        }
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
