package import KVBase
import KVNodeCore
import KVReplication

/// Detects failed nodes on behalf of the sleeping groups, from the heartbeats of group 0.
///
/// Group 0 never sleeps, and has a replica on every node. Its leader tells all nodes if a node stops responding. A node
/// that stops hearing from that leader wakes all its replicas.
///
/// SENDABLE: touched on the home scheduler only.
package final class SleepWatch: @unchecked Sendable {
    /// Groups sleep only if a tick is at most this long.
    ///
    /// Longer ticks are too coarse for the deadlines that sleep relies on. They also make heartbeats rare, so sleep
    /// would save little.
    private static let tickNanosecondsMax: UInt64 = 20_000_000

    private let core: NodeCore

    /// On the leader of group 0: each replica's last response, and the number of ticks since that response.
    ///
    /// A paused process gets no ticks, so counting ticks instead of time keeps the leader from suspecting every node
    /// after a pause.
    private var silences: [ReplicaID: (response: UInt64, ticks: Int)] = [:]

    init(_ core: NodeCore) {
        self.core = core
    }

    /// The number of silent ticks after which a follower of group 0 is suspected; it has then missed a heartbeat.
    private var followerTicksMax: Int {
        max(core.settings.group.electionTicks * 3 / 4, 2 * core.settings.group.heartbeatTicks)
    }
    /// The number of silent ticks after which the leader of group 0 is suspected, just below the election timeout.
    private var leaderTicksMax: Int { core.settings.group.electionTicks * 9 / 10 }

    /// The number of ticks until the leader of group 0 would be suspected, counted from the last tick.
    package var ticksUntilDue: Int {
        guard core.host.allowsSleep, let control = core.groups[.controller], !control.isLeader else { return .max }
        return max(1, leaderTicksMax - control.silentTicks)
    }

    /// Updates whether groups may sleep, and wakes replicas if necessary.
    ///
    /// Call it after the groups' ticks, so that a replica that wakes gets no ticks for the time that it slept.
    package func tick(_ count: Int, now: UInt64) {
        assert(core.home.isCurrentOrIdle)
        guard let control = core.groups[.controller] else { return }
        let isWorthwhile =
            core.cluster.servingGroups.count >= core.settings.sleepingGroupsMin
            && core.settings.group.tickNanoseconds <= Self.tickNanosecondsMax
        guard isWorthwhile || core.host.allowsSleep else { return }
        if control.isLeader { watchFollowers(of: control, count) } else { silences = [:] }
        let isLeaderSilent = !control.isLeader && control.silentTicks >= leaderTicksMax
        let allows = isWorthwhile && !isLeaderSilent && isWatched(by: control) && isHealthy(at: now)
        if exchange(&core.host.allowsSleep, with: allows), !allows {
            if isLeaderSilent, let leader = control.leaderNode { suspect(leader) }
            for group in core.groups.sorted { group.wakeGroup() }
        }
        core.groups.roster.endSleeps(among: core.groups.sorted, at: now)
    }

    package func suspect(_ node: NodeID) {
        assert(core.home.isCurrentOrIdle)
        for group in core.groups.sorted { group.suspect(node) }
    }

    /// Whether group 0 has a leader that can report silent nodes to this one.
    private func isWatched(by control: GroupReplica) -> Bool {
        control.stopReason == nil && control.leaderNode.map(core.cluster.isReachable) == true
    }

    private func isHealthy(at now: UInt64) -> Bool {
        core.lifecycle.shutdown.phase == .running && !core.host.log.isDiskFull
            && !core.host.wrongClocks.contains(core.settings.node)
            && core.host.controllerLease.permits(now: now, isGroupComplete: false)
    }

    private func watchFollowers(of control: GroupReplica, _ count: Int) {
        let former = exchange(&silences, with: [:])
        var silent: [NodeID] = []
        for (replica, node) in control.replicaNodes where replica != control.replica && core.cluster.sites.isMain(node)
        {
            let response = control.lastResponse(of: replica) ?? 0
            let before = former[replica].flatMap { $0.response == response ? $0.ticks : nil } ?? 0
            silences[replica] = (response, before + count)
            if before < followerTicksMax, before + count >= followerTicksMax { silent.append(node) }
        }
        for node in silent.ordered() {
            suspect(node)
            for peer in core.cluster.connected.keys.ordered() {
                core.calls.tell(peer, .silence, SilenceNotice(node).encoded)
            }
        }
    }
}

/// Names a node that has stopped responding to the leader of group 0; see docs/formats/peer-call.md.
package struct SilenceNotice {
    package let node: NodeID

    init(_ node: NodeID) { self.node = node }

    package init(decoding payload: [UInt8]) throws(DecodingError) {
        node = try ByteReader.decode(payload) { (reader) throws(DecodingError) in NodeID(try reader.readVarint()) }
    }

    var encoded: [UInt8] {
        var bytes: [UInt8] = []
        bytes.append(varint: node.rawValue)
        return bytes
    }
}
