import DequeModule
package import KVBase

/// A replica's view of its log.
///
///     truncatedIndex … firstInMemory … applied … applying … durable, commit … given … lastIndex
///     │  only on disk  │                        in memory                                     │
///
/// - The entries through `truncatedIndex` are gone, except for the term at that index. A follower that needs them
///   gets a snapshot.
/// - Below `firstInMemory` only the terms are kept, and the host reads entries on request. The diagram shows the
///   usual order; if unapplied entries are evicted, `firstInMemory` passes `applied`.
/// - The host was given the entries through `given` to write, and has reported those through `durable` as written.
/// - The host was given the entries through `applying` to apply. They are committed and locally durable.
///
/// Invariants: truncatedIndex ≤ applied ≤ applying ≤ commit ≤ lastIndex, durable ≤ given ≤ lastIndex,
/// applying ≤ durable, firstInMemory ≤ given + 1.
package struct RaftLog: Sendable {
    private(set) var truncatedIndex: LogIndex
    private(set) var terms: TermRuns
    private(set) var entries: Deque<Entry>
    package private(set) var lastIndex: LogIndex
    private(set) var given: LogIndex
    /// The last index that is synced to this replica's disk.
    package private(set) var durable: LogIndex
    /// The highest index that is known to be committed.
    package private(set) var commit: LogIndex
    private(set) var applying: LogIndex
    /// The last index that the host reported applied.
    package private(set) var applied: LogIndex
    private(set) var writes = PendingWrites()
    /// The indexes of unapplied configuration entries, ascending.
    private(set) var configurations: Deque<LogIndex>
    /// The timestamp of the newest entry; later entries must not have an earlier timestamp.
    package private(set) var lastTime: UInt64

    init(_ restored: RestoredState) throws(RaftError) {
        try restored.validate()
        let tail = restored.entries
        truncatedIndex = restored.truncatedIndex
        terms = TermRuns(truncatedIndex: restored.truncatedIndex, truncatedTerm: restored.truncatedTerm)
        for run in restored.evictedTerms { terms.append(run.first, term: run.term) }
        for entry in tail { terms.append(entry.index, term: entry.term) }
        entries = Deque(tail)
        lastIndex = tail.last?.index ?? restored.evictedThrough
        given = lastIndex
        durable = lastIndex
        applied = max(restored.applied, restored.truncatedIndex)
        applying = applied
        commit = max(restored.hardState.commit, applied)
        let unapplied = applied
        configurations = Deque(restored.evictedConfigurations.filter { $0 > unapplied })
        for entry in tail where entry.kind == .configuration && entry.index > unapplied {
            configurations.append(entry.index)
        }
        lastTime = max(tail.last?.time ?? 0, restored.lastTime)
    }

    var firstIndex: LogIndex { truncatedIndex + 1 }

    var firstInMemory: LogIndex { lastIndex + 1 - LogIndex(entries.count) }

    var lastTerm: Term { terms.lastTerm }

    var truncatedTerm: Term { terms.runs[0].term }

    /// The term at `index`, or nil if the index is outside the log.
    func term(at index: LogIndex) -> Term? {
        index >= truncatedIndex && index <= lastIndex ? terms.term(at: index) : nil
    }

    /// Whether a log that ends at (`index`, `term`) is at least as up to date as this log (Raft 5.4.1).
    func isUpToDate(index: LogIndex, term: Term) -> Bool {
        term > lastTerm || (term == lastTerm && index >= lastIndex)
    }

    /// Returns the entries from `first` through `last`, limited to `bytesMax` but always at least one entry.
    /// - Precondition: `firstInMemory <= first <= last <= lastIndex`.
    func slice(from first: LogIndex, through last: LogIndex, bytesMax: Int) -> (entries: [Entry], bytes: Int) {
        precondition(
            first >= firstInMemory && first <= last && last <= lastIndex,
            "\(first)…\(last) of \(firstInMemory)…\(lastIndex)"
        )
        let start = Int(first - firstInMemory)
        let limit = Int(last - firstInMemory) + 1
        var end = start + 1
        var bytes = entries[start].size
        while end < limit {
            let size = entries[end].size
            if bytes + size > bytesMax { break }
            bytes += size
            end += 1
        }
        return (Array(entries[start..<end]), bytes)
    }

    /// The entry at `index`.
    /// - Precondition: it is in memory.
    func entry(at index: LogIndex) -> Entry { entries[Int(index - firstInMemory)] }

    // MARK: Writing

    mutating func append(_ entry: Entry) {
        precondition(entry.index == lastIndex + 1, "entry \(entry.index) after \(lastIndex)")
        precondition(entry.term >= lastTerm, "term \(entry.term) at \(entry.index) after \(lastTerm)")
        terms.append(entry.index, term: entry.term)
        if entry.kind == .configuration { configurations.append(entry.index) }
        lastTime = max(lastTime, entry.time)
        lastIndex = entry.index
        entries.append(entry)
    }

    /// Removes the entries from `index` on, which conflict with the leader's.
    /// - Precondition: they are not committed.
    mutating func truncateSuffix(from index: LogIndex) {
        precondition(
            index > commit && index <= lastIndex,
            "truncating from \(index), committed \(commit), last \(lastIndex)"
        )
        if index >= firstInMemory {
            entries.removeLast(Int(lastIndex - index) + 1)
        } else {
            entries.removeAll(keepingCapacity: true)
        }
        terms.truncateSuffix(from: index)
        while let last = configurations.last, last >= index { configurations.removeLast() }
        lastIndex = index - 1
        given = min(given, index - 1)
        durable = min(durable, index - 1)
        writes.shorten(to: index)
    }

    /// Appends the entries that the host must write next to the `unwritten` array.
    ///
    /// Returns the ticket that identifies this write, or nil if there is nothing to write.
    mutating func takeUnwritten(
        hardState: HardState,
        hardStateChanged: Bool,
        into unwritten: inout [Entry]
    ) -> UInt64? {
        guard given < lastIndex || hardStateChanged else { return nil }
        unwritten.append(contentsOf: entries.suffix(Int(lastIndex - given)))
        given = lastIndex
        // Record `lastIndex` even if this write has no entries. Writes become durable in order, so all entries through
        // that index are durable once this write is.
        return writes.add(last: lastIndex, term: hardState.term, vote: hardState.vote)
    }

    /// Marks the oldest pending write as durable and returns it; nil if all writes through `ticket` are done.
    mutating func takeDurable(through ticket: UInt64) -> PendingWrites.Write? {
        guard let write = writes.removeFirst(through: ticket) else { return nil }
        durable = max(durable, min(write.last, given))
        return write
    }

    // MARK: Committing and applying

    /// Raises the commit index to `index`, unless it is already higher.
    ///
    /// - Precondition: `index <= lastIndex`.
    mutating func commit(through index: LogIndex) {
        precondition(index <= lastIndex, "committing \(index) of \(lastIndex)")
        commit = max(commit, index)
    }

    /// The last index that may be applied: it must be both committed and locally durable.
    var applicable: LogIndex { min(commit, durable) }

    mutating func gaveToApply(through index: LogIndex) {
        precondition(index >= applying && index <= commit, "applying \(index), before \(applying), committed \(commit)")
        applying = index
    }

    /// Advances the applied index.
    /// - Precondition: the entries were handed to the host to apply.
    mutating func applied(through index: LogIndex) {
        precondition(index >= applied && index <= applying, "applied \(index), before \(applied), given \(applying)")
        applied = index
        while let first = configurations.first, first <= index { configurations.removeFirst() }
    }

    // MARK: Shrinking

    /// Removes the entries through `index`, but not beyond the applied index.
    mutating func truncatePrefix(through index: LogIndex) {
        let index = min(index, applied, durable)
        guard index > truncatedIndex else { return }
        evict(through: index)
        terms.truncatePrefix(through: index)
        truncatedIndex = index
    }

    /// Evicts the committed, durable entries through `index` from memory.
    ///
    /// Unapplied entries are read back from disk later.
    mutating func evict(through index: LogIndex) {
        let index = min(index, commit, durable)
        guard index >= firstInMemory else { return }
        entries.removeFirst(Int(index - firstInMemory) + 1)
    }

    /// Records that a snapshot at (`index`, `term`) was installed.
    ///
    /// Later entries are kept if the log durably holds the snapshot's last entry.
    mutating func install(index: LogIndex, term: Term) {
        precondition(index >= applied, "installing \(index), applied \(applied)")
        if self.term(at: index) == term, index <= durable {
            if index >= firstInMemory { entries.removeFirst(Int(index - firstInMemory) + 1) }
            terms.truncatePrefix(through: index)
        } else {
            entries.removeAll()
            terms = TermRuns(truncatedIndex: index, truncatedTerm: term)
            lastIndex = index
            given = index
            durable = index
            writes.shorten(to: 1)
        }
        truncatedIndex = index
        commit = max(commit, index)
        applied = index
        applying = index
        while let first = configurations.first, first <= index { configurations.removeFirst() }
        if lastIndex == index { configurations.removeAll() }
    }
}
