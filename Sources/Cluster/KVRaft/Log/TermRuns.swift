package import KVBase

/// The terms of a log's entries, run-length encoded.
///
/// This gives the term of an evicted entry, and lets a conflict search skip whole terms. The first run starts at the
/// truncation point, the index before the first entry. Terms ascend.
struct TermRuns: Sendable {
    private(set) var runs: [TermRun]

    init(truncatedIndex: LogIndex, truncatedTerm: Term) {
        runs = [TermRun(first: truncatedIndex, term: truncatedTerm)]
    }

    var lastTerm: Term { runs[runs.count - 1].term }

    /// The term at `index`, or the last term if `index` is past the end of the log.
    /// - Precondition: `index` is at or after the truncation point.
    func term(at index: LogIndex) -> Term {
        runs[run(of: index)].term
    }

    mutating func append(_ index: LogIndex, term: Term) {
        if term != lastTerm { runs.append(TermRun(first: index, term: term)) }
    }

    /// Forgets the entries from `index` on.
    mutating func truncateSuffix(from index: LogIndex) {
        while runs.count > 1, runs[runs.count - 1].first >= index { runs.removeLast() }
    }

    /// Makes `index` the truncation point.
    mutating func truncatePrefix(through index: LogIndex) {
        let position = run(of: index)
        let term = runs[position].term
        runs.removeFirst(position)
        runs[0] = TermRun(first: index, term: term)
    }

    /// The highest index at or below `index` whose term is at most `term`.
    ///
    /// Later entries cannot match a log that ends in `term`. If all terms are higher, returns the index before the
    /// truncation point (at least 0), with term 0. An `index` before that point is returned unchanged, with term 0.
    func highest(atMost term: Term, through index: LogIndex) -> (index: LogIndex, term: Term) {
        let truncatedIndex = runs[0].first
        guard index >= truncatedIndex else { return (index, 0) }
        var position = run(of: index)
        var highest = index
        while runs[position].term > term {
            guard position > 0 else { return (truncatedIndex > 0 ? truncatedIndex - 1 : 0, 0) }
            highest = runs[position].first - 1
            position -= 1
        }
        return (highest, runs[position].term)
    }

    private func run(of index: LogIndex) -> Int {
        precondition(index >= runs[0].first, "index \(index) before the cut at \(runs[0].first)")
        var position = runs.count - 1
        if runs[position].first <= index { return position }
        // Binary search. It is rarely needed: logs have few runs, and most lookups are in the last one.
        var low = 0
        while low < position {
            let middle = (low + position + 1) / 2
            if runs[middle].first <= index { low = middle } else { position = middle - 1 }
        }
        return low
    }
}

/// Consecutive entries with the same term.
package struct TermRun: Sendable, Equatable {
    package var first: LogIndex
    /// The term of all entries from index `first` up to the start of the next run.
    package var term: Term

    package init(first: LogIndex, term: Term) {
        self.first = first
        self.term = term
    }
}
