import KVBase
import KVService
import Logging

/// Ends blocking commands, watches and subscriptions if this node cannot reach any leader.
///
/// See docs/design/scripts.md.
///
/// SENDABLE: touched on the home scheduler only.
final class ContactWatch: @unchecked Sendable {
    private let settings: NodeSettings
    private let log: Logger
    private let messages: MessageHub
    private let lifecycle: Lifecycle
    private let cluster: ClusterView
    private let leaders: LeaderDirectory
    private let waits: Waits
    private let changeServer: ChangeServer

    private var contact = LeaderContact()

    init(
        _ context: NodeContext,
        _ messages: MessageHub,
        _ lifecycle: Lifecycle,
        _ cluster: ClusterView,
        _ leaders: LeaderDirectory,
        _ waits: Waits,
        _ changeServer: ChangeServer
    ) {
        settings = context.settings
        log = context.log
        self.messages = messages
        self.lifecycle = lifecycle
        self.cluster = cluster
        self.leaders = leaders
        self.waits = waits
        self.changeServer = changeServer
    }

    var isCutOff: Bool { messages.isCutOff }

    func followContact(_ now: UInt64) {
        guard !lifecycle.isStopping else { return }
        func isLeaderless(_ group: GroupID) -> Bool { lifecycle.isRetired || leaders.reachableLeader(of: group) == nil }
        var leaderless = cluster.servingGroups.filter(isLeaderless)
        if isLeaderless(.controller) { leaderless.insert(.controller) }
        contact.note(
            leaderless: leaderless,
            dataGroupCount: cluster.servingGroups.count,
            reachesMajority: cluster.members.keys.count(where: cluster.isReachable) * 2 > cluster.members.count,
            now: now,
            patienceNanoseconds: 3 * settings.group.silenceNanoseconds
        )
        if contact.isCutOff != isCutOff {
            if contact.isCutOff {
                log.notice("no contact with the leaders: subscribers and waiting clients are sent away")
            } else {
                log.notice("in contact with the leaders again")
            }
            messages.note(isCutOff: contact.isCutOff)
        }
        guard !contact.lostGroups.isEmpty else { return }
        waits.giveUp(ifWaitingFor: contact.lostGroups)
        // End watches only if this node is in a minority partition. Otherwise, a peer that reaches the leader can still
        // supply the changes.
        if contact.isInMinority { changeServer.endWatches(with: lifecycle.retirement ?? .cutOff) }
    }
}
