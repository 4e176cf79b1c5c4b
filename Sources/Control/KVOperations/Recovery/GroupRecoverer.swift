package import KVAdminModel
package import KVBase
import KVController
import KVEnvironment
import KVNodeCore
import KVReplication
package import KVRequests
import KVService

/// Serves `kvctl group recover`: the leader of group 0 chooses the best surviving replica and logs the choice.
///
/// SENDABLE: touched on the home scheduler only.
package final class GroupRecoverer: @unchecked Sendable {
    private let core: NodeCore
    private let shardMover: ShardMover

    init(_ core: NodeCore, _ shardMover: ShardMover) {
        self.core = core
        self.shardMover = shardMover
    }

    package func recoverGroup(
        _ group: GroupID,
        isDryRun: Bool,
        completion: @escaping @Sendable (Result<GroupRecovery, ServiceError>) -> Void
    ) {
        core.home.perform { [self] in
            core.controllerClient.whenControllerIsIdle { [self] in
                do throws(ServiceError) {
                    let nodes = Set(try placementsToRecover(group).values.map(\.node)).ordered().filter(
                        core.cluster.isReachable
                    )
                    askSurvivors(of: group, on: nodes[...], found: []) { [self] survivors in
                        core.controllerClient.whenControllerIsIdle { [self] in
                            orderRecovery(group, survivors, isDryRun, completion)
                        }
                    }
                } catch { completion(.failure(error)) }
            }
        }
    }

    private func placementsToRecover(_ group: GroupID) throws(ServiceError) -> [ReplicaID: ControllerState.Placement] {
        guard group != .controller, core.controller.state.placement != nil else {
            let reason = group == .controller ? "it holds the cluster's metadata" : "placement is off"
            throw ServiceError(
                .conflict,
                "group \(group) cannot be recovered on its own, because \(reason): use 'kvctl cluster recover'"
            )
        }
        _ = try core.controllerClient.controllerForOrders()
        guard let placements = core.controller.state.groups[group] else {
            throw ServiceError(.notFound, "there is no group \(group); see 'kvctl group list'")
        }
        return placements
    }

    private func askSurvivors(
        of group: GroupID,
        on nodes: ArraySlice<NodeID>,
        found: [SurvivingReplica],
        _ completion: @escaping @Sendable (Result<[SurvivingReplica], ServiceError>) -> Void
    ) {
        guard let node = nodes.first else { return completion(.success(found)) }
        var question: [UInt8] = []
        question.append(varint: UInt64(group.rawValue))
        core.calls.call(node, .survivingReplica, question) { [self] answer in
            do {
                let payload = try answer.get()
                let more = payload.isEmpty ? [] : [try SurvivingReplica(decoding: payload)]
                askSurvivors(of: group, on: nodes.dropFirst(), found: found + more, completion)
            } catch {
                // Fail the recovery instead of skipping this node. The node may only be slow, so its replica cannot be
                // treated as lost.
                let text =
                    "node \(node) is connected but did not describe its replica (\(error)); try again, or stop it"
                completion(.failure(ServiceError(.unavailable, text)))
            }
        }
    }

    private func orderRecovery(
        _ group: GroupID,
        _ survivors: Result<[SurvivingReplica], ServiceError>,
        _ isDryRun: Bool,
        _ completion: @escaping @Sendable (Result<GroupRecovery, ServiceError>) -> Void
    ) {
        do throws(ServiceError) {
            var others = try placementsToRecover(group)
            let best = try SurvivingReplica.best(of: survivors.get().filter { others[$0.replica] != nil }, in: group)
            let command = ControllerCommand.groupRecovered(group, survivor: best.replica)
            if let reason = core.controller.state.refusal(of: command) { throw ServiceError(.conflict, reason) }
            let recovery = GroupRecovery(
                accepted: !isDryRun,
                survivor: others.removeValue(forKey: best.replica)?.node ?? core.settings.node,
                lastIndex: best.lastIndex,
                lastTimeMs: best.lastMilliseconds,
                discarded: others.values.map(\.node).ordered(),
                shards: core.cluster.shardMap.shards(of: group)
            )
            guard !isDryRun else { return completion(.success(recovery)) }
            core.controllerClient.order(command, try core.controllerClient.controllerForOrders()) {
                completion($0.map { .failure($0) } ?? .success(recovery))
            }
        } catch { completion(.failure(error)) }
    }

    /// Describes the local replica in reply to `askSurvivors`; the reply is empty if there is no such replica.
    package func describeSurvivor(_ question: [UInt8]) throws(DecodingError) -> [UInt8] {
        assert(core.home.isCurrentOrIdle)
        let id = try ByteReader.decode(question) { (reader) throws(DecodingError) in
            GroupID(try reader.readVarint(as: UInt32.self))
        }
        return core.groups[id].map { describe($0).encoded } ?? []
    }

    func describe(_ group: GroupReplica) -> SurvivingReplica {
        SurvivingReplica(
            replica: group.replica,
            condition: condition(of: group),
            lastTerm: group.lastTerm,
            lastIndex: group.lastIndex,
            lastMilliseconds: max(group.lastEntryTime, core.groups.shardMachine(of: group.id)?.loggedTime ?? 0),
            configuration: group.configuration
        )
    }

    private func condition(of group: GroupReplica) -> SurvivingReplica.Condition {
        if group.stopReason != nil { return .stopped }
        if group.isLeader { return .leading }
        let hasAllShards = core.cluster.shardMap.shards(of: group.id).allSatisfy { hasData(of: $0, in: group) }
        return hasAllShards && group.quarantine == nil ? .usable : .incomplete
    }

    private func hasData(of shard: ShardID, in group: GroupReplica) -> Bool {
        let (state, tablet) = (core.controller.state, group.tablet(of: shard))
        if let arrival = state.arrivals[shard], arrival.epoch > tablet?.presentEpoch ?? Epoch(0),
            core.cluster.shardMap.owner(of: shard).group == group.id
        {
            // The replica has yet to adopt the shard, which it can do only from this node's frozen copy.
            if case .ready = shardMover.source(of: shard, arrival.epoch, in: arrival.source) { return true }
            return false
        }
        if let tablet { return !tablet.isReleased }
        // The replica has missed the split that created this shard. It can repeat the split if it has the parent
        // shard's data.
        return state.parent(of: shard, in: group.id).map { hasData(of: $0, in: group) } ?? false
    }
}

extension GroupRecoverer {
    var handlers: [AdminHandler] {
        [
            AdminHandler(\.shards.recoverGroup) { body, call in
                let (group, isDryRun) = (try GroupID(parsing: body.group), body.acceptDataLoss != true)
                if isDryRun { call.noteDryRun() }
                return try await awaitResult { self.recoverGroup(group, isDryRun: isDryRun, completion: $0) }
            }
        ]
    }
}
