package import KVBase
package import KVRaft
import KVRequests

// Proposes controller commands and configuration changes.

extension GroupReplica {
    // MARK: Commands to the controller

    /// Whether this leader has applied everything that was committed before its term.
    ///
    /// Commands of its own term may still be pending: see `hasControlInFlight`.
    package var hasAppliedItsTerm: Bool { isLeader && core.term(at: core.log.applied) == core.term }

    /// Whether an internal command was proposed in this term and is not applied yet.
    package var hasControlInFlight: Bool { core.log.applied < leaderTerm?.lastControlIndex ?? 0 }

    /// Proposes an internal command that no client is waiting for.
    ///
    /// It does nothing unless this replica is the leader.
    package func proposeControl(_ command: [UInt8]) {
        assert(host.home.isCurrentOrIdle)
        guard isLeader, core.transferTarget == nil else { return }
        do { try machine.check(command) } catch {
            assertionFailure("a command that no replica could apply: \(error)")
            return
        }
        // If the proposal is refused, the node proposes the command again later.
        guard let proposed = try? propose(.commands, command) else { return }
        leaderTerm?.lastControlIndex = proposed.index
        askForTurn()
    }

    /// Proposes a command to the controller for a caller who waits for its outcome.
    package func proposeControl(_ command: [UInt8], origin: Origin) {
        assert(host.home.isCurrentOrIdle)
        if let stopReason { return origin.fail(stoppedError(stopReason)) }
        do { try machine.check(command) } catch {
            return origin.fail(ServiceError(.badRequest, "the command is invalid: \(error)"))
        }
        do {
            try propose(command, for: Proposals.Filling(origins: [origin]))
        } catch RaftError.notLeader, RaftError.transferring {
            origin.fail(ServiceError(.notLeader, "this node does not lead group \(id)", leader: leaderNode))
        } catch {
            origin.fail(ServiceError(.overloaded, "group \(id) cannot accept a command now (\(error)); try again"))
        }
        askForTurn()
    }

    // MARK: Membership

    /// The configuration as of the last applied entry.
    package var configuration: Configuration { core.configuration }
    package var replicaNodes: [ReplicaID: NodeID] { membership.nodes }
    /// The stamp of the last applied configuration change.
    package var membershipStamp: GroupMembership.Stamp? { membership.stamp }

    /// Whether this replica leads, has committed in its term, and has no transfer or joint change in progress.
    package var mayChangeConfiguration: Bool {
        isLeader && core.hasCommittedInTerm && core.transferTarget == nil && !core.configuration.isJoint
            && !mayBeReplaced
    }

    /// Proposes a change of the configuration; returns false if it is refused, as when an earlier change is pending.
    @discardableResult
    package func change(_ items: [ConfigurationChange.Item], _ context: GroupMembership.Context) -> Bool {
        assert(host.home.isCurrentOrIdle)
        let change = ConfigurationChange(items: items, context: context.encoded)
        guard stopReason == nil, (try? propose(.configuration, change.encoded)) != nil else { return false }
        askForTurn()
        return true
    }

    /// Proposes a no-op change that confirms the current configuration, unless an earlier change is pending.
    package func seal(controllerIndex: LogIndex) {
        assert(host.home.isCurrentOrIdle)
        change(
            [.init(.update, replica)],
            .init(newcomers: [:], stamp: .init(controllerIndex: controllerIndex, isSeal: true))
        )
    }
}
