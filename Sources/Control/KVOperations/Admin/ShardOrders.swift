package import KVAdminModel
package import KVBase
import KVController
import KVEnvironment
import KVNodeCore
import KVPlacement
import KVReplication
package import KVRequests
package import KVService
import Logging

/// Checks administrators' requests to add groups, or to move or split shards, and logs them in group 0.
///
/// SENDABLE: touched on the home scheduler only.
package final class ShardOrders: @unchecked Sendable {
    /// How many times `addGroup` checks whether group 0 has recorded the members of a new cluster.
    private static let introductionsMax = 50
    private static let introductionNanoseconds: UInt64 = 100_000_000

    private let core: NodeCore
    private let reports: Reports
    private let memberList: MemberList

    init(_ core: NodeCore, _ reports: Reports, _ memberList: MemberList) {
        self.core = core
        self.reports = reports
        self.memberList = memberList
    }

    package func shards(completion: @escaping @Sendable (Result<ClusterShards, ServiceError>) -> Void) {
        core.home.perform { [self] in
            if let retirement = core.lifecycle.retirement, core.lifecycle.isRemoved {
                return completion(.failure(retirement))
            }
            // Show a split only once group 0 has recorded it. Until then, the operator's next command could be refused.
            let (map, state) = (core.controller.state.shardMap ?? core.cluster.shardMap, core.controller.state)
            let shards = (0..<map.shardCount).map { number in
                let shard = ShardID(UInt32(number))
                let owner = map.owner(of: shard)
                return ClusterShards.Shard(
                    id: shard,
                    slots: map.slots(of: shard),
                    group: owner.group,
                    epoch: owner.epoch,
                    // Keep reporting a move until it has settled. Otherwise kvctl's `--wait` would return early, and
                    // the next command could be refused.
                    target: state.moves[shard]?.target ?? (state.unsettledShards.contains(shard) ? owner.group : nil)
                )
            }
            let known = state.cluster == nil ? [GroupID(1)] : state.dataGroups
            var answer = ClusterShards(leader: core.cluster.controllerLeader, groups: known, shards: shards)
            if state.cluster != nil { answer.nextGroup = state.nextGroup.description }
            completion(.success(answer))
        }
    }

    package func addGroup(
        _ group: GroupID?,
        completion: @escaping @Sendable (Result<GroupID, ServiceError>) -> Void
    ) {
        core.home.perform { [self] in addGroup(group, patience: Self.introductionsMax, completion) }
    }

    private func addGroup(
        _ group: GroupID?,
        patience: Int,
        _ completion: @escaping @Sendable (Result<GroupID, ServiceError>) -> Void
    ) {
        // A new cluster starts serving requests shortly before group 0 has recorded the members' incarnations. During
        // that time, wait and retry instead of refusing the request.
        let state = core.controller.state
        let isNew =
            state.cluster == nil
            || state.nodes.contains { $0.value.incarnation == nil && !core.cluster.isAwaited($0.key) }
        // With placement on, wait until group 0 has applied its pending commands, instead of refusing the request.
        let isBusy =
            state.placement != nil
            && core.groups[.controller].map { $0.isLeader && $0.appliedIndex < $0.lastIndex } == true
        guard !(isNew || isBusy) || patience == 0 || core.lifecycle.retirement != nil else {
            _ = core.home.schedule(afterNanoseconds: Self.introductionNanoseconds) { [self] in
                addGroup(group, patience: patience - 1, completion)
            }
            return
        }
        do throws(ServiceError) {
            let control = try core.controllerClient.controllerForOrders()
            if let group, group != .controller, state.groups[group] != nil { return completion(.success(group)) }
            let id = state.nextGroup
            if let group, group != id {
                throw ServiceError(.conflict, "the next group is \(id), not \(group)")
            }
            if let reason = state.refusalOfGroup { throw ServiceError(.conflict, reason) }
            if state.placement == nil, let error = memberList.refusalOfConcurrentChange(besides: nil) { throw error }
            core.log.notice("adding a group", metadata: ["group": "\(id)"])
            core.controllerClient.order(.groupAdded(id), control) {
                completion($0.map { .failure($0) } ?? .success(id))
            }
        } catch {
            completion(.failure(error))
        }
    }

    package func place(
        _ change: ParsedShardChange,
        isDryRun: Bool,
        completion: @escaping @Sendable (Result<[ShardReassignment], ServiceError>) -> Void
    ) {
        whenReadyForShardOrder { [self] in
            do throws(ServiceError) {
                let control = try core.controllerClient.controllerForOrders()
                let moves = try plan(change)
                guard !isDryRun, !moves.isEmpty else { return completion(.success(moves)) }
                if case .move(let shard, let group) = change, let under = core.controller.state.moves[shard],
                    group != under.target
                {
                    return core.controllerClient.order(.moveGivenUp(shard, under.epoch), control) {
                        completion($0.map { .failure($0) } ?? .success(moves))
                    }
                }
                for group in Set(moves.map(\.target)) where core.leaders.leader(of: group) == nil {
                    throw ServiceError(.noLeader, "group \(group) has no leader yet; try again")
                }
                for move in moves { try checkTimes(move) }
                core.log.notice("moving shards", metadata: ["change": "\(change)", "moves": "\(moves.count)"])
                let planned = moves.map { ControllerCommand.PlannedMove($0.shard, to: $0.target) }
                core.controllerClient.order(.movesPlanned(planned), control) {
                    completion($0.map { .failure($0) } ?? .success(moves))
                }
            } catch {
                completion(.failure(error))
            }
        }
    }

    package func split(
        _ shard: ShardID,
        at cut: Int?,
        isDryRun: Bool,
        completion: @escaping @Sendable (Result<ShardSplit, ServiceError>) -> Void
    ) {
        whenReadyForShardOrder(needsReports: true) { [self] in
            do throws(ServiceError) {
                let (control, state) = (try core.controllerClient.controllerForOrders(), core.controller.state)
                try requireKnown(shard)
                if let cut, let done = try finishedSplit(of: shard, at: cut) { return completion(.success(done)) }
                if let split = state.plannedSplit, split.shard == shard { return completion(.success(split)) }
                let refusal = state.refusalOfSplit(shard)
                guard refusal == nil, let split = state.middleSplit(of: shard) else {
                    throw ServiceError(.conflict, refusal ?? "shard \(shard) cannot be split")
                }
                // Require a reachable leader: a planned split cannot be cancelled, and blocks all other splits until it
                // finishes.
                let group = core.cluster.shardMap.owner(of: shard).group
                guard core.leaders.reachableLeader(of: group) != nil else {
                    throw core.leaders.noLeaderError(of: group)
                }
                if let reason = reports.refusalOfSplit(shard) { throw ServiceError(.conflict, reason) }
                guard !isDryRun else { return completion(.success(split)) }
                core.log.notice("splitting a shard", metadata: ["shard": "\(shard)", "slot": "\(split.cut)"])
                core.controllerClient.order(.splitPlanned(shard, cut: split.cut), control) {
                    completion($0.map { .failure($0) } ?? .success(split))
                }
            } catch {
                completion(.failure(error))
            }
        }
    }

    /// The completed split of `shard` at `cut`, if the request is a retry; nil if that split has not happened yet.
    ///
    /// Throws if `cut` is neither an earlier cut nor the shard's current middle slot.
    private func finishedSplit(of shard: ShardID, at cut: Int) throws(ServiceError) -> ShardSplit? {
        let state = core.controller.state
        if let done = state.shardMap?.ranges.splits.first(where: { $0.shard == shard && $0.cut == cut }) { return done }
        guard let middle = state.middleSplit(of: shard), middle.cut != cut else { return nil }
        throw ServiceError(
            .conflict,
            "shard \(shard) can be split only at its middle slot \(middle.cut), not at \(cut)"
        )
    }

    private func requireKnown(_ shard: ShardID) throws(ServiceError) {
        let count = core.controller.state.shardMap?.shardCount ?? 0
        guard shard.rawValue >= count else { return }
        throw ServiceError(.notFound, "there is no shard \(shard); shards are 0 to \(count - 1)")
    }

    /// Runs `body` on the home scheduler, after refreshing the reports about groups with no replica on this node.
    ///
    /// With `needsReports`, the reports are refreshed even if placement is off.
    private func whenReadyForShardOrder(needsReports: Bool = false, _ body: @escaping @Sendable () -> Void) {
        core.home.perform { [self] in
            guard core.controller.state.placement != nil || needsReports else { return body() }
            reports.collectReports { [self] in core.controllerClient.whenControllerIsIdle(body) }
        }
    }

    /// Refuses to move a shard between groups whose logged times differ.
    ///
    /// After such a move, the later of the two times would apply to keys from both groups, so some keys would expire
    /// early.
    private func checkTimes(_ move: ShardReassignment) throws(ServiceError) {
        func logTime(_ id: GroupID) -> UInt64? { core.groups[id]?.logTime ?? reports.report(of: id)?.logTime }
        guard let source = logTime(move.source), let target = logTime(move.target) else { return }
        let (ahead, behind) = source > target ? (move.source, move.target) : (move.target, move.source)
        let difference = max(source, target) - min(source, target)
        guard difference > SteadyTime.slewMillisecondsMax else { return }
        throw ServiceError(
            .conflict,
            "group \(ahead) logged times \(difference / 1_000) s ahead of group \(behind), because a clock was wrong earlier: keys would expire too"
                + " early. Shards cannot move between them until real time has caught up"
        )
    }

    /// The shard moves that carry out a change.
    private func plan(_ change: ParsedShardChange) throws(ServiceError) -> [ShardReassignment] {
        let state = core.controller.state
        guard let map = state.shardMap else { throw ServiceError(.noLeader, "the cluster is not initialized yet") }
        func check(_ group: GroupID) throws(ServiceError) {
            guard state.dataGroups.contains(group) else {
                let known = state.dataGroups.map(\.description).joined(separator: ", ")
                throw ServiceError(.notFound, "there is no group \(group) for shards; groups are \(known)")
            }
        }
        let aim = state.aimedMap ?? map
        let owners = Set(aim.owners.map(\.group))
        // A repeated request is answered with the moves that are still in progress.
        let underWay = state.moves.ordered { $0.key < $1.key }.map {
            ShardReassignment($0.key, from: map.owner(of: $0.key).group, to: $0.value.target)
        }
        // Shards are balanced separately within each set of co-located groups.
        let sets = state.groupsByNodes
        let spreads: [(among: Set<GroupID>, over: Set<GroupID>)]
        switch change {
        case .move(let shard, let group):
            try requireKnown(shard)
            try check(group)
            let owner = map.owner(of: shard).group
            if let under = state.moves[shard] {
                if under.target == group { return [ShardReassignment(shard, from: owner, to: group)] }
                guard owner == group else {
                    let text =
                        "shard \(shard) is moving to group \(under.target); to cancel the move, move it back to group \(owner)"
                    throw ServiceError(.conflict, text)
                }
                return [ShardReassignment(shard, from: under.target, to: group)]
            }
            if owner == group { return [] }
            return try checked([ShardReassignment(shard, from: owner, to: group)])
        case .join(let group):
            try check(group)
            let colocatedGroups = sets.first { $0.contains(group) } ?? []
            guard !colocatedGroups.isDisjoint(with: owners) else { throw lackOfColocation(group) }
            spreads = [(colocatedGroups, colocatedGroups.intersection(owners).union([group]))]
        case .leave(let group):
            try check(group)
            // The group has already given up its shards, so no further moves are needed.
            guard owners.contains(group) else { return underWay.filter { $0.source == group } }
            guard owners.count > 1 else {
                throw ServiceError(
                    .conflict,
                    "group \(group) is the last group that owns shards: let another group join first"
                )
            }
            let colocatedGroups = sets.first { $0.contains(group) } ?? []
            let heirs = colocatedGroups.intersection(owners).subtracting([group])
            guard !heirs.isEmpty else { throw lackOfColocation(group) }
            spreads = [(colocatedGroups, heirs)]
        case .rebalance: spreads = sets.filter { !$0.isDisjoint(with: owners) }.map { ($0, $0.intersection(owners)) }
        }
        let steps = spreads.flatMap { ShardPlacement.steps(aim, over: $0.over, ignoring: owners.subtracting($0.among)) }
        return steps.isEmpty
            ? underWay : try checked(steps.map { ShardReassignment($0.shard, from: $0.source, to: $0.target) })
    }

    private func lackOfColocation(_ group: GroupID) -> ServiceError {
        let nodes = core.controller.state.mainNodes(of: group).map(\.description).joined(separator: ", ")
        return ServiceError(
            .conflict,
            "no other group with shards is on the nodes of group \(group) (\(nodes)), and shards move only between groups"
                + " on the same nodes: use 'kvctl group move' first"
        )
    }

    /// Returns the moves, or throws if they conflict with another change.
    private func checked(_ moves: [ShardReassignment]) throws(ServiceError) -> [ShardReassignment] {
        guard core.controller.state.placement != nil else {
            if let error = memberList.refusalOfConcurrentChange(besides: nil) { throw error }
            return moves
        }
        let command = ControllerCommand.movesPlanned(moves.map { .init($0.shard, to: $0.target) })
        let state = core.controller.state
        if let reason = state.refusalOfShardMoves ?? state.refusal(of: command) {
            throw ServiceError(.conflict, reason)
        }
        return moves
    }
}

extension ShardOrders {
    var handlers: [AdminHandler] {
        [
            AdminHandler(\.shards.list) { _ in try await awaitResult(self.shards) },
            AdminHandler(\.shards.addGroup) { body, _ in
                let wanted = try body.group.map { try GroupID(parsing: $0) }
                return try await awaitResult { self.addGroup(wanted, completion: $0) }.description
            },
            AdminHandler(\.shards.move) { body, _ in
                let (change, isDryRun) = (try body.parsed(), body.dryRun == true)
                let moves = try await awaitResult { self.place(change, isDryRun: isDryRun, completion: $0) }
                return ShardMoveReceipt(moves.map(\.report), isDryRun: isDryRun)
            },
            AdminHandler(\.shards.split) { body, _ in
                let (shard, cut) = try body.parsed()
                let split = try await awaitResult {
                    self.split(shard, at: cut, isDryRun: body.dryRun == true, completion: $0)
                }
                return ShardHalves(split)
            },
        ]
    }
}
