package import KVBase
import KVController
import KVReplication
package import KVService

// What administrators ask of groups and shards. As with members, an order is checked here and written down as an aim; see Node+Moving.

extension Node: ShardAdministration {
    /// The feature level from which on there can be more groups than the first two.
    private static let levelOfGroups: UInt32 = 2

    package func shards(completion: @escaping @Sendable (Result<ClusterShards, ServiceError>) -> Void) {
        onHome { [self] in
            if let retirement, isRemoved { return completion(.failure(retirement)) }
            let (map, state) = (shardMap, controller.state)
            let shards = (0..<map.shardCount).map { number in
                let shard = ShardID(UInt32(number))
                let owner = map.owner(of: shard)
                return ClusterShards.Shard(
                    id: shard,
                    slots: map.slots(of: shard),
                    group: owner.group,
                    epoch: owner.epoch,
                    target: state.moves[shard]?.target
                )
            }
            let known = state.cluster == nil ? [GroupID(1)] : state.dataGroups
            completion(.success(ClusterShards(leader: controllerLeader, groups: known, shards: shards)))
        }
    }

    package func addGroup(
        _ group: GroupID?,
        completion: @escaping @Sendable (Result<GroupID, ServiceError>) -> Void
    ) {
        onHome { [self] in addGroup(group, patience: Self.introductionsMax, completion) }
    }

    /// How often it is looked whether the members of a new cluster are written down, and how long it takes from one time to the next.
    private static let introductionsMax = 50
    private static let introductionNanoseconds: UInt64 = 100_000_000

    private func addGroup(
        _ group: GroupID?,
        patience: Int,
        _ completion: @escaping @Sendable (Result<GroupID, ServiceError>) -> Void
    ) {
        // A cluster serves before its leader has written down who its members are, which takes it a moment.
        let state = controller.state
        let isNew = state.cluster == nil || state.nodes.contains { $0.value.incarnation == nil && !isAwaited($0.key) }
        guard !isNew || patience == 0 || retirement != nil else {
            _ = home.schedule(afterNanoseconds: Self.introductionNanoseconds) { [self] in
                addGroup(group, patience: patience - 1, completion)
            }
            return
        }
        do throws(ServiceError) {
            let control = try controllerForOrders()
            if let group, group != .controller, state.groups[group] != nil { return completion(.success(group)) }
            let id = GroupID((state.groups.keys.map(\.rawValue).max() ?? 0) + 1)
            if let group, group != id {
                throw ServiceError(.conflict, "the next group is \(id), not \(group)")
            }
            if let reason = state.refusalOfGroup { throw ServiceError(.conflict, reason) }
            if let error = refusalOfConcurrentChange(besides: nil) { throw error }
            if state.featureLevel < Self.levelOfGroups {
                // Ahead in the same log: nobody who does not know groups and moves meets what follows.
                control.proposeControl(try rise().encoded)
            }
            log.notice("adding a group", metadata: ["group": "\(id)"])
            order(.groupAdded(id), control) { completion($0.map { .failure($0) } ?? .success(id)) }
        } catch {
            completion(.failure(error))
        }
    }

    /// The order to raise the feature level to that of groups.
    private func rise() throws(ServiceError) -> ControllerCommand {
        guard settings.featureLevel >= Self.levelOfGroups else {
            throw ServiceError(
                .conflict,
                "this version serves all shards with one group; upgrade it to add groups"
            )
        }
        var levels = connected.mapValues(\.featureLevel)
        levels[settings.node] = settings.featureLevel
        for id in controller.state.nodes.keys.sorted() {
            guard let level = levels[id] else {
                throw ServiceError(
                    .conflict,
                    "node \(id) is not connected: every member must confirm that it supports additional groups"
                )
            }
            guard level >= Self.levelOfGroups else {
                throw ServiceError(
                    .conflict,
                    "node \(id) runs a version that does not support additional groups: upgrade it first"
                )
            }
        }
        return .levelRaised(Self.levelOfGroups)
    }

    package func place(
        _ change: ShardChange,
        isDryRun: Bool,
        completion: @escaping @Sendable (Result<[ShardMove], ServiceError>) -> Void
    ) {
        onHome { [self] in
            do throws(ServiceError) {
                let control = try controllerForOrders()
                let moves = try plan(change)
                guard !isDryRun, !moves.isEmpty else { return completion(.success(moves)) }
                if case .move(let shard, let group) = change, let under = controller.state.moves[shard],
                    group != under.target
                {
                    return order(.moveGivenUp(shard, under.epoch), control) {
                        completion($0.map { .failure($0) } ?? .success(moves))
                    }
                }
                for group in Set(moves.map(\.target)) where groups[group]?.leaderNode == nil {
                    throw ServiceError(.noLeader, "group \(group) has no leader yet; try again")
                }
                for move in moves { try checkTimes(move) }
                log.notice("moving shards", metadata: ["change": "\(change)", "moves": "\(moves.count)"])
                let planned = moves.map { ControllerCommand.PlannedMove($0.shard, to: $0.target) }
                order(.movesPlanned(planned), control) { completion($0.map { .failure($0) } ?? .success(moves)) }
            } catch {
                completion(.failure(error))
            }
        }
    }

    /// - Throws: if the groups of a move have logged different times: the later one would count for both, and keys of the other expire by it.
    private func checkTimes(_ move: ShardMove) throws(ServiceError) {
        guard let source = groups[move.source]?.logTime, let target = groups[move.target]?.logTime else { return }
        let (ahead, behind) = source > target ? (move.source, move.target) : (move.target, move.source)
        let difference = max(source, target) - min(source, target)
        guard difference > UInt64(ClockComparison.toleranceMilliseconds) else { return }
        throw ServiceError(
            .conflict,
            "group \(ahead) logged times \(difference / 1_000) s ahead of group \(behind), because a clock was wrong earlier: keys would expire too"
                + " early. Shards cannot move between them until real time has caught up"
        )
    }

    /// Which moves a change comes to.
    private func plan(_ change: ShardChange) throws(ServiceError) -> [ShardMove] {
        let state = controller.state
        guard let map = state.shardMap else { throw ServiceError(.noLeader, "the cluster is not initialized yet") }
        func check(_ group: GroupID) throws(ServiceError) {
            guard state.dataGroups.contains(group) else {
                let known = state.dataGroups.map(\.description).joined(separator: ", ")
                throw ServiceError(.notFound, "there is no group \(group) for shards; groups are \(known)")
            }
        }
        let aim = state.aimedMap ?? map
        let owners = Set(aim.owners.map(\.group))
        // Asked twice, it is the same change: what is left of it.
        let underWay = state.moves.sorted { $0.key < $1.key }.map {
            ShardMove($0.key, from: map.owner(of: $0.key).group, to: $0.value.target)
        }
        let groups: Set<GroupID>
        switch change {
        case .move(let shard, let group):
            guard shard.rawValue < map.shardCount else {
                throw ServiceError(.notFound, "there is no shard \(shard); shards are 0 to \(map.shardCount - 1)")
            }
            try check(group)
            let owner = map.owner(of: shard).group
            if let under = state.moves[shard] {
                if under.target == group { return [ShardMove(shard, from: owner, to: group)] }
                guard owner == group else {
                    let text =
                        "shard \(shard) is moving to group \(under.target); to cancel the move, move it back to group \(owner)"
                    throw ServiceError(.conflict, text)
                }
                return [ShardMove(shard, from: under.target, to: group)]
            }
            if owner == group { return [] }
            try checkQuiet()
            return [ShardMove(shard, from: owner, to: group)]
        case .join(let group):
            try check(group)
            groups = owners.union([group])
        case .leave(let group):
            try check(group)
            // It has given all: the others' shards stay where they are.
            guard owners.contains(group) else { return underWay.filter { $0.source == group } }
            groups = owners.subtracting([group])
            guard !groups.isEmpty else {
                throw ServiceError(
                    .conflict,
                    "group \(group) is the last group that owns shards: let another group join first"
                )
            }
        case .rebalance: groups = owners
        }
        let steps = ShardPlacement.steps(aim, over: groups)
        guard !steps.isEmpty else { return underWay }
        try checkQuiet()
        return steps.map { ShardMove($0.shard, from: $0.source, to: $0.target) }
    }

    /// - Throws: where other shards move or members change.
    private func checkQuiet() throws(ServiceError) {
        if let error = refusalOfConcurrentChange(besides: nil) { throw error }
    }
}
