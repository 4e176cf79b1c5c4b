package import KVBase
package import KVRaft
package import KVService

// What a node asks of a group as its leader beside requests: commands to the controller, changes of the configuration, and the
// handing over of leadership.

extension GroupReplica {
    // MARK: Commands to the controller

    /// Whether a command that the node proposed of its own accord in this term is not applied yet.
    package var hasControlInFlight: Bool { ownControl.term == core.term && core.log.applied < ownControl.index }

    /// Proposes a command to the controller of the node's own accord, as leader of its group.
    package func proposeControl(_ command: [UInt8]) {
        guard isLeader, core.transferTarget == nil else { return }
        do { try machine.check(command) } catch {
            assertionFailure("a command that no replica could apply: \(error)")
            return
        }
        // Refused where the log takes no more: the node tries again.
        guard let place = try? propose(.commands, command) else { return }
        ownControl = (place.term, place.index)
        host.turnEnd.ask()
    }

    /// Proposes a command to the controller for a caller who waits for its outcome.
    package func proposeControl(_ command: [UInt8], origin: Origin) {
        guard stopReason == nil else {
            return origin.fail(ServiceError(.unavailable, "group \(id) stopped on this node: \(stopReason ?? "")"))
        }
        do { try machine.check(command) } catch {
            return origin.fail(ServiceError(.badRequest, "the command is none that can be logged: \(error)"))
        }
        do {
            let place = try propose(.commands, command)
            var filled = Proposals.Filling()
            filled.origins = [origin]
            proposals.wait(filled, index: place.index, term: place.term)
        } catch RaftError.notLeader, RaftError.transferring {
            origin.fail(ServiceError(.notLeader, "this node does not lead group \(id)", leader: leaderNode))
        } catch {
            origin.fail(ServiceError(.overloaded, "group \(id) takes no command now (\(error)); try again"))
        }
        host.turnEnd.ask()
    }

    // MARK: Membership

    /// The configuration as of the last applied entry.
    package var configuration: Configuration { core.configuration }
    /// Where the replicas live.
    package var replicaNodes: [ReplicaID: NodeID] { membership.nodes }

    /// Whether the group may take a change of its configuration now: it leads, has committed in its term, and no change is under way.
    package var mayChangeConfiguration: Bool {
        isLeader && core.hasCommittedInTerm && core.transferTarget == nil && !core.configuration.isJoint
    }

    /// Proposes a change of the configuration; returns whether it is on its way.
    ///
    /// An earlier one that is not applied yet refuses it.
    @discardableResult
    package func change(_ items: [ConfigurationChange.Item], newcomers: [ReplicaID: NodeID]) -> Bool {
        let change = ConfigurationChange(items: items, context: GroupMembership.context(newcomers))
        guard stopReason == nil, (try? propose(.configuration, change.encoded)) != nil else { return false }
        host.turnEnd.ask()
        return true
    }

    /// Stores that this replica is the only one of its group, as of the end of its log: no change before that counts any more.
    ///
    /// The others may have given out versions of keys that this one does not know of, so the next ones are higher.
    ///
    /// For a group that was opened so and takes no part yet; `completion` is called on the home scheduler when it is durable.
    package func standAlone(completion: @escaping @Sendable ((any Error)?) -> Void) {
        let (bytes, index, own) = (membership.encoded, core.log.lastIndex, replica.rawValue)
        let now = host.clock.wallMilliseconds * 1_000
        store.change { state in
            state.membership = bytes
            state.membershipIndex = index
            state.replica = own
            // The entry that begins the next term: this replica alone will write it, and whoever joins gets a later snapshot.
            state.versionsIndex = index + 1
            state.versionsFrom = now
        } completion: { [host, lostLogPath] error in
            // What was lost is given up. Not before the new membership is durable: until then it must not vote.
            guard error == nil, host.fileSystem.exists(lostLogPath) else { return completion(error) }
            do {
                try host.fileSystem.remove(lostLogPath)
                completion(nil)
            } catch { completion(error) }
        }
    }

    // MARK: Leadership

    /// Whether leadership is on its way to another replica.
    package var isTransferring: Bool { core.role == .leader && core.transferTarget != nil }

    /// The voter that is best placed to lead next among those on nodes that `isFit`: heard from lately and with the longest log.
    package func successor(where isFit: (NodeID) -> Bool) -> NodeID? {
        let voters = Set(core.configuration.voters)
        let candidates = core.progress.filter {
            voters.contains($0.replica) && $0.replica != replica && $0.isRecentlyActive
        }
        .compactMap { progress in membership.node(of: progress.replica).map { (progress.match, $0) } }
        .filter { isFit($0.1) }
        // Who was asked last and did not take over may not be able to, one with a wrong clock would hand over again, and one with a full disk
        // would refuse writes: another is better, where there is one.
        let wishes: [(NodeID) -> Bool] = [
            { $0 != self.lastSuccessor }, { !self.host.wrongClocks.contains($0) }, { !self.isDiskFull(on: $0) },
        ]
        let best = wishes.reduce(candidates) { candidates, isBetter in
            let better = candidates.filter { isBetter($0.1) }
            return better.isEmpty ? candidates : better
        }
        return best.max { $0.0 < $1.0 }?.1
    }

    /// Whether the wall clock of this node is wrong, as far as a majority can tell.
    private var hasWrongClock: Bool { membership.node(of: replica).map(host.wrongClocks.contains) ?? false }

    /// As leader: whether the node said in its last answer that its disk is full.
    package func isDiskFull(on node: NodeID) -> Bool { fullReplicas.contains { membership.node(of: $0) == node } }

    /// As leader: the voter that joined first among those that are heard from, on nodes that `isFit`; replica ids only rise.
    package func eldestVoter(where isFit: (NodeID) -> Bool) -> NodeID? {
        let heard = Set(core.progress.filter(\.isRecentlyActive).map(\.replica)).union([replica])
        return core.configuration.voters.sorted().lazy.filter(heard.contains)
            .compactMap { self.membership.node(of: $0) }.first(where: isFit)
    }

    /// Hands leadership over where this replica keeps clients or other replicas waiting.
    ///
    /// Its own log lags behind what the others have on their disks; or its disk is full and another's is not; or a tablet can record no more
    /// tables, so that there is no snapshot for who needs one; or a shard that came to the group cannot be taken over here, since the former
    /// group's replica is not well; or the node's clock is wrong, which it could not tell if too few others were left.
    /// A log that cannot be written ends the group here at once, and the others elect.
    func leaveLeadershipToFitterNode(_ now: UInt64) {
        let isSlow =
            logWritesInFlight > 0 && core.log.commit > core.durableIndex
            && now > logWaitsSince + settings.slowDiskNanoseconds
        let isStuck = adoptWaitsSince > 0 && now > adoptWaitsSince + settings.slowDiskNanoseconds
        let isUnfit = isSlow || isOwnDiskFull || isStorageReadOnly || isStuck
        guard isLeader, isUnfit || hasWrongClock, core.transferTarget == nil,
            steppedAwayAt == 0 || now > steppedAwayAt + settings.slowDiskRestNanoseconds,
            let node = successor(where: { isUnfit || !host.wrongClocks.contains($0) }),
            !isOwnDiskFull || !isDiskFull(on: node)
        else { return }
        // Refused where the target is no voter any more: it is tried again.
        guard (try? transferLeadership(to: node)) != nil else { return }
        steppedAwayAt = now
        stepsAway += 1
        observer?.groupStepsAway(self, to: node)
    }

    /// Hands leadership to the voter on a node.
    /// - Throws: `notLeader`; `conflict` where no voter of the group is there.
    package func transferLeadership(to node: NodeID) throws(ServiceError) {
        guard isLeader else {
            throw ServiceError(.notLeader, "this node does not lead group \(id)", leader: leaderNode)
        }
        let voters = core.configuration.voters.filter { membership.node(of: $0) == node }
        guard let target = voters.max() else {
            throw ServiceError(.conflict, "node \(node) has no voter of group \(id), so it cannot lead it")
        }
        catchUp()
        do {
            try core.transferLeadership(to: target)
            lastSuccessor = node
        } catch {
            throw ServiceError(.conflict, "group \(id) cannot be handed to node \(node): \(error)")
        }
        host.turnEnd.ask()
    }
}
