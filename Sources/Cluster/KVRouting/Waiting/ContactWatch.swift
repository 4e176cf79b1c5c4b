import KVBase
import KVNodeCore
import KVService
import Logging

/// Ends blocking commands, watches and subscriptions if this node cannot reach any leader.
///
/// See docs/design/scripts.md.
///
/// SENDABLE: touched on the home scheduler only.
package final class ContactWatch: @unchecked Sendable {
    private let core: NodeCore
    private let waits: Waits
    private let changeServer: ChangeServer

    private var contact = LeaderContact()

    init(_ core: NodeCore, _ waits: Waits, _ changeServer: ChangeServer) {
        self.core = core
        self.waits = waits
        self.changeServer = changeServer
    }

    package var isCutOff: Bool { core.messages.isCutOff }

    package func followContact(_ now: UInt64) {
        assert(core.home.isCurrentOrIdle)
        guard !core.lifecycle.isStopping else { return }
        func isLeaderless(_ group: GroupID) -> Bool {
            core.lifecycle.isRetired || core.leaders.reachableLeader(of: group) == nil
        }
        var leaderless = core.cluster.servingGroups.filter(isLeaderless)
        if isLeaderless(.controller) { leaderless.insert(.controller) }
        contact.note(
            leaderless: leaderless,
            dataGroupCount: core.cluster.servingGroups.count,
            reachesMajority: core.cluster.mainSiteMembers.count(where: core.cluster.isReachable) * 2
                > core.cluster.mainSiteMembers.count,
            now: now,
            patienceNanoseconds: 3 * core.settings.group.silenceNanoseconds
        )
        if contact.isCutOff != isCutOff {
            if contact.isCutOff {
                core.log.notice("no contact with the leaders: subscribers and waiting clients are sent away")
            } else {
                core.log.notice("in contact with the leaders again")
            }
            core.messages.note(isCutOff: contact.isCutOff)
        }
        guard !contact.lostGroups.isEmpty else { return }
        waits.giveUp(ifWaitingFor: contact.lostGroups)
        // End watches only if this node is in a minority partition. Otherwise, a peer that reaches the leader can still
        // supply the changes.
        if contact.isInMinority { changeServer.endWatches(with: core.lifecycle.retirement ?? .cutOff) }
    }
}
