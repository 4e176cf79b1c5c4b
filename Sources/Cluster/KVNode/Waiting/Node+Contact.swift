import KVBase
import KVReplication
import KVRequests

// Ends the waits that this node cannot serve, because it reaches no leader. docs/design/scripts.md

extension Node {
    package var isCutOff: Bool { messages.isCutOff }

    func followContact(_ now: UInt64) {
        guard !isStopping else { return }
        var leaderless: Set<GroupID> = []
        var previous: GroupID?
        func look(at group: GroupID) {
            if group != previous, isRetired || reachableLeader(of: group) == nil { leaderless.insert(group) }
            previous = group
        }
        look(at: .controller)
        for owner in shardMap.owners { look(at: owner.group) }
        var contact = waits.contact
        contact.note(
            leaderless: leaderless,
            dataGroupCount: Set(shardMap.owners.map(\.group)).count,
            reachesMajority: members.keys.count(where: isReachable) * 2 > members.count,
            now: now,
            patienceNanoseconds: 3 * settings.group.silenceNanoseconds
        )
        waits.contact = contact
        if contact.isCutOff != isCutOff {
            if contact.isCutOff {
                log.notice("no contact with the leaders: subscribers and waiting clients are sent away")
            } else {
                log.notice("in contact with the leaders again")
            }
            messages.note(isCutOff: contact.isCutOff)
        }
        guard !contact.lostGroups.isEmpty else { return }
        for client in blockedClients { client.giveUp(ifWaitingFor: contact.lostGroups) }
        // Outside a minority, a peer that reaches the leader can still serve the change stream.
        if contact.isInMinority { endWatches(with: retirement ?? .cutOff) }
    }
}
