package import KVBase

/// The preview or the progress of a cluster's recovery.
package struct ClusterRecovery: Sendable, Equatable, Codable {
    package enum Stage: String, Sendable {
        /// Every group serves, so there is nothing to recover.
        case serving
        /// Every group has a running majority, but not yet a leader.
        case electing
        /// The survivors are not known yet, or are busy; ask again.
        case waiting
        /// No recovery is possible until the operator does what `detail` says.
        case blocked
        /// The recovery starts if the operator accepts `plan`.
        case preview
        /// The recovery is past the point of no return.
        case underWay
        /// The nodes in `fenced` take part in the old cluster again.
        case cancelled
    }

    /// How one group continues.
    package struct Group: Sendable, Equatable, Codable {
        package var id: String
        /// The node with the replica from which the group continues; nil if no replica survives.
        package var survivor: String?
        /// The last entry that is kept.
        package var lastIndex: UInt64
        /// The time of the last write that is kept, in milliseconds since 1970; 0 if unknown.
        package var lastTimeMs: UInt64
        /// Whether the group certainly keeps every acknowledged write.
        package var losesNothing: Bool
        /// If the standby has entries after the common cut: the last of them, which is kept at most.
        package var laterIndex: UInt64?
        /// The time of the newest such entry, in milliseconds since 1970.
        package var laterTimeMs: UInt64?

        private enum CodingKeys: String, LenientKey {
            case id, survivor, lastIndex, lastTimeMs, losesNothing, laterIndex, laterTimeMs
        }

        package init(_ id: GroupID, survivor: NodeID?, lastIndex: LogIndex, lastTimeMs: UInt64, losesNothing: Bool) {
            (self.id, self.survivor) = (id.description, survivor?.description)
            (self.lastIndex, self.lastTimeMs, self.losesNothing) = (lastIndex, lastTimeMs, losesNothing)
        }
    }

    private var stageName: String
    /// Explains the stage to the operator.
    package var detail: String
    /// The id of the cluster that answers.
    package var cluster: String
    /// Identifies the losses of a preview, or of a blocked recovery that can give up `lostSlots`; otherwise nil.
    package var plan: String?
    /// Whether the survivors restart under a new cluster id.
    package var startsNewCluster = false
    package var groups: [Group] = []
    /// The groups that have no running majority.
    package var withoutMajority: [String] = []
    package var survivors: [String] = []
    /// The members that the recovery removes.
    package var lostNodes: [String] = []
    /// The lost nodes that were connected less than a minute ago.
    package var recentlyLost: [String] = []
    /// The zones without a survivor.
    package var lostZones: [String] = []
    /// The nodes that an unfinished recovery keeps out of the old cluster.
    package var fenced: [String] = []
    /// If a standby survives: the time before which every write is kept, in milliseconds since 1970.
    package var recoveryPointMs: UInt64?
    /// If the standby supplies all data and may hold half of a transaction: the reason.
    package var standbyInconsistency: String?
    /// The ranges of slots, such as `0-4095`, of which no running node has a copy.
    package var lostSlots: [String] = []
    package var warnings: [String] = []

    private enum CodingKeys: String, LenientKey {
        case stageName = "stage"
        case detail, cluster, plan, startsNewCluster, groups, withoutMajority, survivors, lostNodes, lostZones, fenced,
            recentlyLost, recoveryPointMs, standbyInconsistency, lostSlots, warnings
    }

    package init(_ stage: Stage, _ detail: String, in cluster: ClusterID) {
        (stageName, self.detail, self.cluster) = (stage.rawValue, detail, cluster.description)
    }

    /// A stage of a later release counts as `blocked`.
    package var stage: Stage { Stage(rawValue: stageName) ?? .blocked }

    /// Returns a copy in another stage.
    package func at(_ stage: Stage, _ detail: String) -> ClusterRecovery {
        var copy = self
        (copy.stageName, copy.detail) = (stage.rawValue, detail)
        if stage != .preview { copy.plan = nil }
        return copy
    }

    /// Whether an operator who has accepted `accepted` has also accepted this preview.
    package func losesNoMore(than accepted: ClusterRecovery) -> Bool {
        guard cluster == accepted.cluster, Set(lostNodes).isSubset(of: accepted.lostNodes),
            Set(lostSlots).isSubset(of: accepted.lostSlots),
            Set(warnings).isSubset(of: accepted.warnings), accepted.startsNewCluster || !startsNewCluster,
            recoveryPointMs ?? 0 >= accepted.recoveryPointMs ?? 0,
            standbyInconsistency == nil || accepted.standbyInconsistency != nil
        else { return false }
        return groups.allSatisfy { new in
            new.losesNothing
                || accepted.groups.contains { old in
                    old.id == new.id && !old.losesNothing && old.lastIndex <= new.lastIndex
                        && old.lastTimeMs <= new.lastTimeMs
                }
        }
    }
}
