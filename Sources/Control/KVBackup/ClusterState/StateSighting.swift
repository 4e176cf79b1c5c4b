import KVBase

/// The cluster's state as it was read after a part of the log had been saved (docs/formats/backup.md).
///
/// The saved log lacks group 0, so a restore learns of later users, settings and eviction rules only this way.
package struct StateSighting: Codable, Equatable, Sendable {
    /// The bytes of a `cluster.state`, in Base64.
    let state: String
    /// When the eviction rules last changed, in milliseconds since 1970; nil if the node did not say.
    let rulesSinceMs: UInt64?
    /// When this state was first read, in milliseconds since 1970.
    let firstMs: UInt64
    /// When this state was last read, and where the saved logs ended before that.
    var last: LogMark

    package init(_ bytes: [UInt8], rulesSinceMs: UInt64?, at mark: LogMark) {
        (state, self.rulesSinceMs, firstMs, last) = (Base64.encode(bytes), rulesSinceMs, mark.timeMs, mark)
    }

    func decoded() throws(BackupError) -> BackedUpState {
        try BackedUpState(decoding: Base64.decode(state) ?? [], "the cluster's state in \(BackupLogIndex.fileName)")
    }
}

/// Chooses the users, settings and eviction rules for a point in the saved log.
package struct StateHistory {
    private let sightings: [StateSighting]
    private let timeMs: UInt64
    private let replayed: [UInt32: UInt64]

    /// `replayed` has the last index of each group that the restore takes beyond the backup.
    package init(_ sightings: [StateSighting], until timeMs: UInt64, replayed: [UInt32: UInt64]) {
        (self.sightings, self.timeMs, self.replayed) = (sightings, timeMs, replayed)
    }

    /// The state at the point, given the backup's own.
    ///
    /// Eviction cannot be undone, so rules may evict only if they are known to have applied at the point.
    package func state(after saved: BackedUpState?) throws(BackupError) -> BackedUpState? {
        guard var state = try sightings.last(where: { $0.firstMs <= timeMs })?.decoded() ?? saved else { return nil }
        let covering = sightings.filter { seen in replayed.allSatisfy { $0.value <= seen.last.indexes[$0.key] ?? 0 } }
        if let next = covering.first(where: { $0.last.timeMs >= timeMs }) ?? covering.last {
            let rules = try next.decoded().eviction
            if next.firstMs <= timeMs || next.rulesSinceMs.map({ $0 <= timeMs }) ?? (rules == state.eviction) {
                state.eviction = rules
                return state
            }
        }
        if !replayed.isEmpty { state.liftEvictingLimits() }
        return state
    }
}
