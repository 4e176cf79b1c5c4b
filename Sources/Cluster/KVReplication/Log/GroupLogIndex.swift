import KVBase
import KVLog
import KVRaft

/// The in-memory index of one group's log: its bounds, its terms, and seek points for reading.
///
/// There is about one seek point for every `seekPointBytes` of log. Invariants:
/// - Seek points ascend strictly by index, and the first covers `firstIndex`.
/// - Between two seek points, the first occurrence of each index is the valid entry. To keep this true, overwriting a
///   suffix drops its seek points and adds a new one. Each segment also starts a new one.
struct GroupLogIndex {
    /// Where the log begins.
    private(set) var truncation = TruncationPoint()
    /// The index of the last entry, or of the truncation point if the log is empty.
    private(set) var lastIndex: LogIndex = 0
    private(set) var hardState = HardState()
    private(set) var seekPoints: [SeekPoint] = []
    private var terms: [TermStart] = []

    /// A position from which the log can be read: an entry's index, and the location of the record that holds that
    /// entry.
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

    var recovered: RecoveredLog.Group {
        RecoveredLog.Group(hardState: hardState, truncation: truncation, lastIndex: lastIndex, lastTerm: lastTerm)
    }

    mutating func set(_ state: HardState) {
        hardState = state
    }

    /// Raises the current term to the term of the last entry.
    ///
    /// The term can lag after a power loss, because the hard state is written after the entries. The replica cannot
    /// have voted in the newer term, because votes are synced before they are sent.
    mutating func completeTerm() {
        guard lastTerm > hardState.term else { return }
        hardState = HardState(term: lastTerm, vote: nil, commit: hardState.commit)
    }

    /// Adds consecutive entries; `runTerms` lists the index at which each term starts.
    /// - Returns: the first overwritten index, if the entries replace a suffix.
    mutating func append(
        first: LogIndex,
        last: LogIndex,
        terms runTerms: [(first: LogIndex, term: Term)],
        at record: LogRecordLocation
    ) -> LogIndex? {
        precondition(first > 0 && last >= first, "a run from \(first) to \(last)")
        var replaced: LogIndex?
        if first > lastIndex + 1 {
            // A gap means that a snapshot was installed, so all earlier entries are obsolete.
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
        return replaced
    }

    /// Forgets everything: the log begins after `point`.
    mutating func begin(after point: TruncationPoint) {
        truncation = point
        lastIndex = point.index
        seekPoints = []
        terms = []
    }

    /// Drops the entries through `point` from the index; `point` must match the log.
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

    /// The term of an entry or of the truncation point; nil if unknown.
    func term(at index: LogIndex) -> Term? {
        if index == truncation.index { return truncation.term }
        guard index > truncation.index, index <= lastIndex else { return nil }
        return terms.last { $0.first <= index }?.term
    }

    /// Returns the seek point from which to read `index`, and the last index that the seek point covers.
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
