import KVBase

/// The state that a standby node keeps across restarts; see docs/formats/standby.md.
struct StandbyRecord: Sendable, Equatable {
    /// How a leader's log differs from the committed entries of a local replica.
    struct Conflict: Sendable, Equatable {
        var text: String
        /// See `HistoryCheck.Answer`.
        var forkTime: UInt64
    }

    var cluster: ClusterID
    var roster = StandbyRoster()
    /// The local replicas that apply entries only after their causes.
    var learners: [GroupID: ReplicaID] = [:]
    /// Why the standby may hold an entry without its cause; nil if this node knows no reason.
    var doubt: String? = "it has not caught up with the main site yet"
    var point: RecoveryPoint?
    /// The standby stores all writes that were acknowledged before this logged time, in milliseconds since 1970.
    var horizon: UInt64 = 0
    var conflicts: [GroupID: Conflict] = [:]
    /// Nil once the rest of the standby is known to have the point.
    var loss: StandbyLoss?
}

/// Decides a standby node's recovery point, and when the node doubts that the standby is consistent.
///
/// All causes of an applied entry were committed before it. So a doubt ends once the standby has applied the indexes of
/// a poll that began after the doubt. Both moments are on this node's monotonic clock.
///
/// Invariants:
/// 1. An entry is applied without its causes only while a doubt is recorded, and each such entry renews the doubt.
/// 2. The goals are in the order of their polls, and all are later than the poll of the recovery point.
/// 3. The horizon never falls.
/// 4. A point is either recorded or withdrawn, never both.
struct StandbyLedger {
    static let goalsMax = 32

    private(set) var record: StandbyRecord
    /// When the present doubt arose.
    private(set) var doubtedSince: UInt64
    /// When the last event happened that justifies the doubt.
    private var doubtRenewedAt: UInt64
    /// The points that the standby has yet to reach, oldest first.
    private(set) var goals: [(askedAt: UInt64, point: RecoveryPoint, loggedTime: UInt64)] = []
    /// When the poll of `record.point` began; nil if that was before this process started.
    private(set) var pointAskedAt: UInt64?
    /// When the latest poll began whose entries the standby stores.
    private(set) var storedAskedAt: UInt64 = 0
    /// Whether the goals that the standby does not store yet must wait, because the main site may return with other entries.
    var isSuspended = false
    /// The nodes that have not been heard for some seconds.
    var silentNodes: Set<NodeID> = []
    private var withdrawnPoint: RecoveryPoint?
    /// Nil unless the node could leave the standby at any moment.
    private var trailing: TrailingPoint?

    init(_ record: StandbyRecord, now: UInt64) { (self.record, doubtedSince, doubtRenewedAt) = (record, now, now) }

    // MARK: Doubts

    mutating func doubt(_ reason: String, at now: UInt64) {
        if record.doubt == nil { doubtedSince = now }
        (record.doubt, doubtRenewedAt) = (reason, now)
    }

    /// Records that another entry was applied without its cause.
    mutating func renewDoubt(at now: UInt64) {
        assert(record.doubt != nil, "invariant 1")
        doubtRenewedAt = now
    }

    /// Takes a newer roster; `progress` must already follow it.
    mutating func adopt(_ roster: StandbyRoster, on node: NodeID, _ progress: StandbyProgress, at now: UInt64) {
        let former = exchange(&record.roster, with: roster)
        guard roster.nodes.contains(node) else {
            doubt("node \(node) was outside the standby", at: now)
            (record.learners, record.conflicts, record.point, goals) = ([:], [:], nil, [])
            (withdrawnPoint, trailing) = (nil, nil)
            return
        }
        if !former.nodes.contains(node) { doubtedSince = now }
        // Polls no longer cover a removed group, so the horizon may pass the writes that the standby still lacks of it.
        if let removed = former.groups.keys.filter({ roster.groups[$0] == nil && !progress.isRemoved($0) }).min() {
            doubt("group \(removed) was removed, and the standby may lack its last entries", at: now)
        }
        let losses = former.losses(in: roster)
        guard let first = losses.first else { return }
        doubt("the replica of group \(first.group) on node \(first.node) has left the standby", at: now)
        let lostNodes =
            former.nodes.filter { !roster.nodes.contains($0) } + losses.filter { $0.group == .controller }.map(\.node)
        var sum = record.loss ?? StandbyLoss()
        sum.groups.formUnion(losses.map(\.group))
        if !progress.dispensableNodes.isSuperset(of: lostNodes) { sum.mayIncludeTablets = true }
        record.loss = sum
        judgeLoss(progress)
    }

    /// Withdraws the point while the standby lacks data of it.
    ///
    /// The point returns with that data, because without the main site there will be no later one.
    private mutating func judgeLoss(_ progress: StandbyProgress) {
        guard let point = record.point ?? withdrawnPoint else {
            record.loss = nil
            return
        }
        switch record.loss?.verdict(on: point, record.roster, progress) {
        case .harmless: (record.point, withdrawnPoint, record.loss) = (point, nil, nil)
        case .harmful: (record.point, withdrawnPoint) = (nil, point)
        case .unknown, nil: break
        }
    }

    /// Records a group's local standby replica, or that there is none.
    mutating func note(learner: ReplicaID?, of group: GroupID, on node: NodeID, at now: UInt64) {
        guard record.learners[group] != learner else { return }
        (record.learners[group], record.conflicts[group]) = (learner, nil)
        if learner != nil {
            doubt("group \(group) has a new standby replica on node \(node)", at: now)
        } else if record.roster.groups[group] != nil {
            doubt("the replica of group \(group) on node \(node) has left the standby", at: now)
        }
    }

    /// Records how the leader's log differs from the local replica's, or that it does not.
    mutating func note(conflict: StandbyRecord.Conflict?, of group: GroupID) { record.conflicts[group] = conflict }

    // MARK: The horizon

    /// Raises the horizon to the logged time of the newest goal whose entries the standby stores.
    ///
    /// A write of that time was proposed before the goal's poll began, so the poll covers all writes that preceded it.
    mutating func raiseHorizon(_ progress: StandbyProgress) {
        guard !isSuspended,
            let goal = goals.last(where: { $0.askedAt > storedAskedAt && progress.stores($0.point.indexes) })
        else {
            return
        }
        storedAskedAt = goal.askedAt
        raiseHorizon(to: goal.loggedTime)
    }

    mutating func raiseHorizon(to time: UInt64) { record.horizon = max(record.horizon, time) }

    // MARK: The recovery point

    /// `loggedTime` is the time of the newest entry that this node had received when the poll began.
    mutating func aim(at point: RecoveryPoint, askedAt: UInt64, loggedTime: UInt64 = 0) {
        guard askedAt > goals.last?.askedAt ?? pointAskedAt ?? 0 else { return }
        // Keep the oldest goal, or a standby that is far behind would never reach one.
        if goals.count >= Self.goalsMax { goals = stride(from: 0, to: goals.count, by: 2).map { goals[$0] } }
        goals.append((askedAt, point, loggedTime))
    }

    /// Moves the recovery point to the newest goal that the standby has reached.
    mutating func advance(_ progress: StandbyProgress, bugs: PlantedBugs = []) {
        let excused = bugs.contains(.pointIgnoresLaggingGroup) ? 1 : 0
        defer { assert(keepsInvariants) }
        raiseHorizon(progress)
        judgeLoss(progress)
        let open = goals.prefix { !isSuspended || $0.askedAt <= storedAskedAt }
        // A snapshot can take a replica past a goal, although the standby never got the writes of a shard that has left.
        guard let last = open.lastIndex(where: { succession(progress).groups(behind: $0.point).count <= excused }),
            progress.missingShard() == nil
        else { return }
        (pointAskedAt, record.point, withdrawnPoint, record.loss) = (goals[last].askedAt, goals[last].point, nil, nil)
        if goals[last].askedAt > doubtRenewedAt { record.doubt = nil }
        goals.removeFirst(last + 1)
    }

    private var keepsInvariants: Bool {
        let times = [pointAskedAt ?? 0] + goals.map(\.askedAt)
        return zip(times, times.dropFirst()).allSatisfy(<) && (record.point == nil || withdrawnPoint == nil)
    }

    func succession(_ progress: StandbyProgress) -> StandbySuccession {
        StandbySuccession(roster: record.roster, progress: progress, silentNodes: silentNodes)
    }

    private var ownPoint: PolledPoint? { record.point.map { PolledPoint(point: $0, askedAt: pointAskedAt) } }

    private var reported: PolledPoint? {
        guard let trailing, record.point != nil else { return ownPoint }
        return trailing.reported
    }

    /// The point that the node tells others.
    var reportedPoint: RecoveryPoint? { reported?.point }

    /// The age of the reported point, in milliseconds.
    func lag(at now: UInt64, wallMilliseconds: UInt64) -> UInt64? {
        guard let reported else { return nil }
        return reported.askedAt.map { (now - $0) / 1_000_000 }
            ?? wallMilliseconds - min(wallMilliseconds, reported.point.milliseconds)
    }

    // MARK: Leaving

    /// While `isTrailing` is true, the node reports a new point only once another node has stored it.
    mutating func passPointOn(isTrailing: Bool, _ progress: StandbyProgress) {
        guard isTrailing else {
            trailing = nil
            return
        }
        var next = trailing ?? TrailingPoint(after: ownPoint)
        next.follow(ownPoint) { progress.isDurable($0, record.roster) }
        trailing = next
    }

    /// Whether the node has reported a point that would not outlast it, or may do so at any moment.
    func hasOnlyPoint(_ progress: StandbyProgress) -> Bool {
        reportedPoint.map { trailing == nil || !progress.isDurable($0, record.roster) } == true
    }
}
