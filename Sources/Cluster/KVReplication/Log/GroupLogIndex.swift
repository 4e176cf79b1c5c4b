import KVBase
import KVLog
import KVRaft

/// What is known in memory of one group's log: its bounds, the terms, and where to start reading for an index.
///
/// Seek points are sparse: one for about every `seekPointBytes` of log. Invariants:
/// 1. Seek points ascend by index, strictly; the first covers `firstIndex`.
/// 2. From a seek point on, taking each next index of the group where it first appears gives the group's entries, up to the next seek point:
///    an overwritten suffix drops the seek points in it and begins with a seek point of its own, and so does each segment.
struct GroupLogIndex {
    /// Where the log begins.
    private(set) var truncation = TruncationPoint()
    /// The last entry; equal to the cut where there is none.
    private(set) var lastIndex: LogIndex = 0
    private(set) var hardState = HardState()
    private(set) var seekPoints: [SeekPoint] = []
    private var terms: [TermStart] = []

    /// Where the record stands that has `first` as its first entry worth reading.
    struct SeekPoint: Equatable {
        let first: LogIndex
        let record: LogRecordLocation
    }

    private struct TermStart {
        let first: LogIndex
        let term: Term
    }

    static let seekPointBytes: UInt64 = 16 * 1024

    var firstIndex: LogIndex { truncation.index + 1 }
    var lastTerm: Term { terms.last?.term ?? truncation.term }

    mutating func set(_ state: HardState) {
        hardState = state
    }

    /// Takes the last entry's term for the replica's where a power loss came between entries and the state that was written behind them.
    ///
    /// It has voted for nobody in it: a vote is synced before anybody hears of it.
    mutating func completeTerm() {
        guard lastTerm > hardState.term else { return }
        hardState = HardState(term: lastTerm, vote: nil, commit: hardState.commit)
    }

    /// Takes a run of entries in: `runTerms` are the runs of equal terms in it.
    /// - Returns: where an older suffix was replaced, its first index.
    mutating func append(
        first: LogIndex,
        last: LogIndex,
        terms runTerms: [(first: LogIndex, term: Term)],
        at record: LogRecordLocation
    ) -> LogIndex? {
        precondition(first > 0 && last >= first, "a run from \(first) to \(last)")
        var replaced: LogIndex?
        if first > lastIndex + 1 {
            // Nothing before it is of use any more: a snapshot came between.
            begin(after: TruncationPoint(index: first - 1, term: 0))
        } else if first <= lastIndex {
            replaced = first
            truncateSuffix(from: first)
        }
        let isFarEnough =
            if let seekPoint = seekPoints.last {
                seekPoint.record.number != record.number
                    || record.position >= seekPoint.record.position + Self.seekPointBytes
            } else {
                true
            }
        if isFarEnough || replaced != nil { seekPoints.append(SeekPoint(first: first, record: record)) }
        for run in runTerms where run.term != terms.last?.term {
            terms.append(TermStart(first: run.first, term: run.term))
        }
        lastIndex = last
        // Entries that reach behind the cut (a leader sends them again) change nothing there.
        return replaced
    }

    /// Forgets everything: the log begins after `point`.
    mutating func begin(after point: TruncationPoint) {
        truncation = point
        lastIndex = point.index
        seekPoints = []
        terms = []
    }

    /// Forgets the entries up to `point`, which the log has.
    mutating func advance(to point: TruncationPoint) {
        if point.index == truncation.index && truncation.term == 0 { truncation = point }
        guard point.index > truncation.index else { return }
        if point.index >= lastIndex { return begin(after: point) }
        truncation = point
        let kept = seekPoints.lastIndex { $0.first <= point.index + 1 } ?? 0
        seekPoints.removeFirst(kept)
        let keptTerm = terms.lastIndex { $0.first <= point.index + 1 } ?? 0
        terms.removeFirst(keptTerm)
    }

    /// The term of an entry, or of the cut; nil where it is not known.
    func term(at index: LogIndex) -> Term? {
        if index == truncation.index { return truncation.term }
        guard index > truncation.index, index <= lastIndex else { return nil }
        return terms.last { $0.first <= index }?.term
    }

    /// Where to start reading for `index`, and the last index that this seek point is good for.
    func seekPoint(for index: LogIndex) -> (seekPoint: SeekPoint, through: LogIndex)? {
        guard index > truncation.index, index <= lastIndex else { return nil }
        var low = 0
        var high = seekPoints.count
        while low < high {
            let middle = (low + high) / 2
            if seekPoints[middle].first <= index { low = middle + 1 } else { high = middle }
        }
        guard low > 0 else { return nil }
        return (seekPoints[low - 1], low < seekPoints.count ? seekPoints[low].first - 1 : lastIndex)
    }

    private mutating func truncateSuffix(from index: LogIndex) {
        if index <= truncation.index { truncation = TruncationPoint(index: index - 1, term: 0) }
        while let seekPoint = seekPoints.last, seekPoint.first >= index { seekPoints.removeLast() }
        while let start = terms.last, start.first >= index { terms.removeLast() }
        lastIndex = index - 1
    }
}
