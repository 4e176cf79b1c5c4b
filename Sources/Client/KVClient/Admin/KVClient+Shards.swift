/// A request to move shards between groups.
public enum ShardChange: Sendable, Equatable {
    /// Moves a shard to a group.
    ///
    /// To abort a pending move, specify the group that currently owns the shard.
    case move(shard: String, to: String)
    /// Gives a group its share of the shards.
    case join(group: String)
    /// Moves all of a group's shards to the other groups.
    case leave(group: String)
    /// Evens out the number of shards among the groups that own any.
    case rebalance

    fileprivate var body: ShardMoveBody {
        switch self {
        case .move(let shard, let group): ShardMoveBody("move", shard: shard, group: group)
        case .join(let group): ShardMoveBody("join", group: group)
        case .leave(let group): ShardMoveBody("leave", group: group)
        case .rebalance: ShardMoveBody("rebalance")
        }
    }
}

extension KVClient {
    /// Lists the shards as the leader of group 0 sees them; without a leader, any node's list is used.
    ///
    /// - Throws: `ClientError` if no node responds.
    public func shards() async throws(ClientError) -> ClusterShards {
        let known = try await members()
        let leader = known.members.first { $0.id == known.leader }?.addresses["http"].flatMap { Endpoint($0) }
        var last: ClientError = .noHTTPEndpoint
        for endpoint in (leader.map { [$0] } ?? []) + configuration.httpEndpoints {
            do throws(ClientError) {
                let request = AdminRequest(\.shards.list)
                return try await ask(request, at: endpoint, within: configuration.connectTimeout * 2)
            } catch { last = last.orBetter(error) }
        }
        throw last
    }

    /// Adds a group, which owns no shard yet; returns its number.
    /// - Throws: `ClientError`; `.httpStatus(409, …)` if another change is under way or there are as many groups as
    ///   shards.
    public func addGroup() async throws(ClientError) -> String {
        // Send the group's number, so that a retry does not add a second group.
        let known = try await shards()
        let next = known.nextGroup ?? String((known.groups.compactMap { UInt32($0) }.max() ?? 1) + 1)
        _ = try await order(AdminRequest(\.shards.addGroup, body: NewGroupBody(group: next)))
        return next
    }

    /// Starts moving shards, and returns the moves once they are recorded.
    ///
    /// A dry run changes nothing. If `isChanged` is true but `moves` is empty, an earlier attempt may have succeeded,
    /// and its moves have finished.
    /// - Throws: `ClientError`; `.httpStatus(409, …)` if another change is in progress.
    public func moveShards(
        _ change: ShardChange,
        isDryRun: Bool = false
    ) async throws(ClientError) -> (moves: [ShardMove], isChanged: Bool) {
        var body = change.body
        if isDryRun { body.dryRun = true }
        let request = AdminRequest(\.shards.move, body: body)
        let (answer, mayHaveBeenDone) = try await order(request)
        let receipt = try request.response(in: answer) {
            .unavailable("cannot parse the node's response to the shard change: \($0)")
        }
        return (receipt.moves, !isDryRun && (mayHaveBeenDone || !receipt.moves.isEmpty))
    }

    /// Starts splitting a shard at its middle slot, and returns the halves once the plan is recorded.
    ///
    /// A dry run changes nothing. The split has finished when `shards()` lists the new shard.
    /// - Throws: `ClientError`; `.httpStatus(409, …)` if the shard cannot be split now.
    public func splitShard(_ shard: String, isDryRun: Bool = false) async throws(ClientError) -> ShardHalves {
        let plan = try await orderSplit(ShardSplitBody(shard: shard, dryRun: true))
        if isDryRun { return plan }
        // Send the slot to cut at, so that a retry does not split the lower half again.
        return try await orderSplit(ShardSplitBody(shard: shard, cut: String(plan.cut)))
    }

    private func orderSplit(_ body: ShardSplitBody) async throws(ClientError) -> ShardHalves {
        try await order(AdminRequest(\.shards.split, body: body)) {
            .unavailable("cannot parse the node's response to the split: \($0)")
        }
    }

    /// Whether every shard has arrived at the leader of its destination group.
    public func haveArrived(_ moves: [ShardMove]) async -> Bool {
        let leaders = await groupLeaders()
        return moves.allSatisfy { leaders[$0.to]?.shards.contains($0.shard) == true }
    }
}
