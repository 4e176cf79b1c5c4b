package import KVBase

/// The durable state from which a replica starts.
///
///     truncatedIndex ……… evictedThrough ……… entries.last
///        │  terms only   │   entries in memory
package struct RestoredState: Sendable {
    package var replica: ReplicaID
    package var hardState: HardState
    /// The group's configuration as of `applied`.
    package var configuration: Configuration
    /// The last index removed from the log after a snapshot or flush; 0 for none.
    package var truncatedIndex: LogIndex
    /// The term of the entry at `truncatedIndex`.
    package var truncatedTerm: Term
    /// The terms of the entries from `truncatedIndex + 1` through `evictedThrough`, which are not in memory.
    package var evictedTerms: [TermRun]
    /// The last index that `evictedTerms` covers, or `truncatedIndex` if nothing is evicted.
    package var evictedThrough: LogIndex
    /// The indexes of the evicted configuration entries above `applied`.
    package var evictedConfigurations: [LogIndex]
    /// The entries after `evictedThrough`.
    package var entries: [Entry]
    /// The last applied index, at least `truncatedIndex`.
    package var applied: LogIndex
    /// The time of the newest entry; used if `entries` is empty.
    package var lastTime: UInt64

    /// Creates a state; the default arguments describe a replica that has never run.
    package init(
        replica: ReplicaID,
        hardState: HardState = HardState(),
        configuration: Configuration,
        truncatedIndex: LogIndex = 0,
        truncatedTerm: Term = 0,
        evictedTerms: [TermRun] = [],
        evictedThrough: LogIndex? = nil,
        evictedConfigurations: [LogIndex] = [],
        entries: [Entry] = [],
        applied: LogIndex = 0,
        lastTime: UInt64 = 0
    ) {
        self.replica = replica
        self.hardState = hardState
        self.configuration = configuration
        self.truncatedIndex = truncatedIndex
        self.truncatedTerm = truncatedTerm
        self.evictedTerms = evictedTerms
        self.evictedThrough = evictedThrough ?? truncatedIndex
        self.evictedConfigurations = evictedConfigurations
        self.entries = entries
        self.applied = applied
        self.lastTime = lastTime
    }

    /// The state of a founding replica; all founders pass the same configuration.
    ///
    /// The log starts truncated at index 1, so a replica that joins later always gets a snapshot with the
    /// configuration. Replaying the log alone would give it only the changes.
    package static func founding(_ replica: ReplicaID, configuration: Configuration) -> RestoredState {
        RestoredState(
            replica: replica,
            hardState: HardState(commit: 1),
            configuration: configuration,
            truncatedIndex: 1,
            applied: 1
        )
    }

    /// The state of a joining replica, which has no configuration and waits for a snapshot.
    package static func joining(_ replica: ReplicaID) -> RestoredState {
        RestoredState(replica: replica, configuration: Configuration())
    }

    /// Checks that the fields are consistent, as the core assumes.
    func validate() throws(RaftError) {
        guard replica.rawValue != 0 else { throw .malformed("replica 0") }
        guard truncatedIndex <= evictedThrough, evictedThrough < RaftCore.numberMax, hardState.term < RaftCore.numberMax
        else {
            throw .malformed("cut \(truncatedIndex), evicted through \(evictedThrough), term \(hardState.term)")
        }
        var term = truncatedTerm
        var next = truncatedIndex + 1
        for run in evictedTerms {
            guard run.first >= next, run.first <= evictedThrough, run.term >= term else {
                throw .malformed("term run \(run) after index \(next - 1), term \(term)")
            }
            guard next > truncatedIndex + 1 || run.first == next else {
                throw .malformed("term run \(run) after cut \(truncatedIndex)")
            }
            next = run.first + 1
            term = run.term
        }
        guard evictedThrough == truncatedIndex || !evictedTerms.isEmpty else {
            throw .malformed("no terms for \(truncatedIndex + 1) through \(evictedThrough)")
        }
        next = evictedThrough + 1
        for entry in entries {
            guard entry.index == next, entry.term >= term else {
                throw .malformed(
                    "entry \(entry.term)/\(entry.index) found, expected index \(next) with term \(term) or higher"
                )
            }
            next += 1
            term = entry.term
        }
        guard term <= hardState.term || (entries.isEmpty && evictedTerms.isEmpty) else {
            throw .malformed("an entry of term \(term) in term \(hardState.term)")
        }
        let needed = max(applied, hardState.commit)
        guard needed < next else { throw .logLost(last: next - 1, needed: needed) }
    }
}
