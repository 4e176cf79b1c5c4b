/// Orders the steps that delete a stopped replica, so that a crash at any point is safe.
///
///     close ──▶ mark ──┬──▶ forget log ───┬──▶ remove mark
///                      └──▶ remove data ──┘
///
/// The two branches are independent. A full disk may block the log until the data is removed. A long scan may hold the
/// data, and must not pin the log meanwhile. See docs/design/placement.md, "Deleting a replica".
struct ReplicaDeletion {
    enum Step: CaseIterable {
        case close
        case mark
        case forgetLog
        case removeData
        case removeMark
    }

    private var running: Set<Step> = []
    private var done: Set<Step> = []

    var isFinished: Bool { done.contains(.removeMark) }

    /// Returns the steps that can start now.
    ///
    /// - Parameters:
    ///   - isRemovalDurable: Whether this node has durably stored a state of group 0 that no longer lists the replica.
    ///   - isInUse: Whether a reader or a job still uses the files.
    /// - Returns: Steps for which the caller must report the outcome to `end`.
    mutating func begin(isRemovalDurable: Bool, isInUse: Bool) -> [Step] {
        let due = Step.allCases.filter { step in
            guard !running.contains(step), !done.contains(step) else { return false }
            return switch step {
            case .close: true
            case .mark: done.contains(.close) && isRemovalDurable
            case .forgetLog: done.contains(.mark)
            case .removeData: done.contains(.mark) && !isInUse
            case .removeMark: done.isSuperset(of: [.forgetLog, .removeData])
            }
        }
        running.formUnion(due)
        return due
    }

    /// Records the outcome of a step; a failed step becomes due again.
    mutating func end(_ step: Step, hasSucceeded: Bool) {
        running.remove(step)
        if hasSucceeded { done.insert(step) }
    }
}
