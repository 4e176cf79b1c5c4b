package import KVBase
import KVRaft
import KVShard

// Compares this replica's state with the majority's, using digests that are sent with heartbeats.

extension GroupReplica {
    /// The nodes whose state is known to differ from that of the majority; empty unless this replica is the leader.
    package var differingNodes: [NodeID] {
        guard isLeader, let leaderTerm else { return [] }
        return leaderTerm.followerHealth.differing.keys.compactMap { membership.node(of: $0) }.ordered()
    }

    /// Samples the state's digest if `index` is a multiple of `ReplicaHealth.interval`, or if `isOrder` is true.
    ///
    /// `isOrder` means that the entry was a step of a shard move. A move needs the sample, because it waits until the
    /// replicas' digests agree.
    func noteHealth(_ index: LogIndex, isOrder: Bool) {
        if isOrder || index % ReplicaHealth.interval == 0 { noteState(at: index) }
    }

    /// Samples the state of an idle group, so that its last entries are also compared between replicas.
    ///
    /// The samples are comparable because all replicas become idle at the same index.
    func noteHealthAtRest(_ index: LogIndex) {
        if !isQuarantined, index > health.newest?.index ?? 0 { noteState(at: index) }
    }

    private func noteState(at index: LogIndex) {
        var digest = ContentHash()
        for hosted in machine.tablets {
            let mark = hosted.tablet.mark
            // After a restart, a tablet may be ahead of the entries being replayed.
            guard mark.appliedIndex <= index else { return }
            digest.add(UInt64(hosted.shard.rawValue))
            digest.add(mark.chainedHash)
            digest.add(mark.revision)
        }
        health.note(ReplicaHealth.Sample(index: index, digest: digest.value))
    }

    /// Fills in the disk, health and sleep fields of a heartbeat or its response, which the Raft core leaves empty.
    func addHealth(to message: inout Message) {
        switch message.payload {
        case .heartbeat(var heartbeat):
            heartbeat.refusesWrites = pressure.isFull
            heartbeat.offersSleep = sleep.state == .willing
            if heartbeat.offersSleep, !StandbyPeers(of: self).contains(message.to) {
                sleep.note(message.to, accepts: false)
            }
            heartbeat.standings = standings.note
            if let agreed = leaderTerm?.followerHealth.agreed {
                heartbeat.agreedState = .init(index: agreed.index, digest: agreed.digest)
            }
            message.payload = .heartbeat(heartbeat)
        case .heartbeatResponse(var response):
            response.isDiskFull = isOwnDiskFull
            response.isDiskSuspect = host.disk.suspicion != nil
            response.acceptsSleep = sleep.state == .willing
            if !isQuarantined, let own = health.newest {
                response.state = .init(index: own.index, digest: own.digest)
            }
            message.payload = .heartbeatResponse(response)
        default: break
        }
    }

    /// Reads the health information that the sender attached to a message with `addHealth`.
    func readHealth(_ message: Message) {
        switch message.payload {
        case .heartbeat(let heartbeat) where message.from == core.leader:
            if message.term == core.term { standings.take(notes: heartbeat.standings) }
            pressure.leaderReported(refusesWrites: heartbeat.refusesWrites)
            guard let sample = comparable(heartbeat.agreedState, in: message) else { return }
            if health.contradicts(sample) {
                quarantine(difference(sample), isKept: true)
            } else {
                health.verify(against: sample)
                if heartbeat.offersSleep, maySleep { sleep.becomeWilling(awaiting: []) }
            }
        case .appendRefused(let refusal) where refusal.wantsRebuild && core.role == .leader:
            leaderTerm?.followerHealth.rebuildAskedAt[message.from] = host.clock.monotonicNanoseconds
        case .heartbeatResponse(let response) where core.role == .leader:
            guard let leaderTerm else { return }
            let sender = message.from
            if message.term == core.term { standings.heard(from: sender, at: host.clock.monotonicNanoseconds) }
            leaderTerm.followerDisks.note(sender, isDiskFull: response.isDiskFull)
            leaderTerm.followerDisks.note(
                sender,
                isDiskSuspect: response.isDiskSuspect,
                at: host.clock.monotonicNanoseconds
            )
            guard let sample = comparable(response.state, in: message) else { return }
            let voters = core.configuration.voters
            let differs = leaderTerm.followerHealth.reported(
                sample,
                by: sender,
                to: (replica, health.own),
                voters: voters
            )
            followMajority(at: sample, differs: differs)
        default: break
        }
    }

    /// Converts the digest in a message to a sample; returns nil if the digest cannot be compared.
    ///
    /// A digest from another term is ignored, because the sender's state may have changed since that term.
    private func comparable(_ state: Message.StateDigest, in message: Message) -> ReplicaHealth.Sample? {
        guard state.index > 0, message.term == core.term, !isQuarantined, core.configuration.contains(message.from)
        else { return nil }
        return ReplicaHealth.Sample(index: state.index, digest: state.digest)
    }

    /// If this replica is the leader, compares its newest digest with the followers' digests.
    ///
    /// A follower may have reported its digest for an index before the leader applied that index.
    func judgeOwnState() {
        if core.role == .leader { judgeStandings() }
        guard !isQuarantined, core.role == .leader, let leaderTerm, let newest = health.newest else { return }
        let differs = leaderTerm.followerHealth.judgeNewest(
            of: (replica, health.own),
            voters: core.configuration.voters
        )
        followMajority(at: newest, differs: differs)
    }

    /// Quarantines a leader whose state differs from the majority's, or else records how far it agrees.
    private func followMajority(at sample: ReplicaHealth.Sample, differs: Bool) {
        if differs {
            quarantine(difference(sample), isKept: true)
        } else if let agreed = leaderTerm?.followerHealth.agreed {
            health.verify(against: agreed)
        }
    }

    private func difference(_ sample: ReplicaHealth.Sample) -> String {
        "its state at entry \(sample.index) differs from that of a majority of the replicas"
    }
}
