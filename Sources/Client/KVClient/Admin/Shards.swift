import FoundationEssentials

/// A change of which groups own which shards.
public enum ShardChange: Sendable, Equatable {
    /// A shard goes to a group; to the one that has it, and a move that is under way is given up.
    case move(shard: String, to: String)
    /// A group gets its share.
    case join(group: String)
    /// A group gives all its shards to the others.
    case leave(group: String)
    /// The groups that own shards come to own equally many.
    case rebalance

    fileprivate var body: [String: String] {
        switch self {
        case .move(let shard, let group): ["change": "move", "shard": shard, "group": group]
        case .join(let group): ["change": "join", "group": group]
        case .leave(let group): ["change": "leave", "group": group]
        case .rebalance: ["change": "rebalance"]
        }
    }
}

extension KVClient {
    /// The shards, as the node knows them that takes changes, or else any that answers.
    /// - Throws: `ClientError` where no node answers.
    public func shards() async throws(ClientError) -> ClusterShards {
        let known = try await members()
        let leader = known.members.first { $0.id == known.leader }?.addresses["http"].flatMap { Endpoint($0) }
        var last: ClientError = .noHTTPEndpoint
        for endpoint in (leader.map { [$0] } ?? []) + configuration.httpEndpoints {
            do throws(ClientError) {
                let answer = try await http.fetch(
                    "/admin/v1/shards",
                    from: endpoint,
                    within: configuration.connectTimeout * 2
                )
                return try Self.decode(answer, endpoint)
            } catch { last = last.orBetter(error) }
        }
        throw last
    }

    /// Adds a group, which owns no shard yet; returns its number.
    /// - Throws: `ClientError`; `.httpStatus(409, …)` where another change is under way or there are as many groups as shards.
    public func addGroup() async throws(ClientError) -> String {
        // Its number goes along, so that a second try finds the group of the first.
        let known = try await shards()
        let next = known.nextGroup ?? String((known.groups.compactMap { UInt32($0) }.max() ?? 1) + 1)
        _ = try await order("POST", "/admin/v1/groups", ["group": next])
        return next
    }

    /// Has shards go from group to group; returns which, once that is written down.
    ///
    /// With `isDryRun` nothing is done. `isChanged` without moves: an earlier try may have been taken, and all of it is carried out.
    /// - Throws: `ClientError`; `.httpStatus(409, …)` where another change is under way.
    public func moveShards(
        _ change: ShardChange,
        isDryRun: Bool = false
    ) async throws(ClientError) -> (moves: [ShardMove], isChanged: Bool) {
        struct Outcome: Decodable {
            let moves: [ShardMove]
        }
        var body = change.body
        if isDryRun { body["dryRun"] = "true" }
        let (answer, mayHaveBeenDone) = try await order("POST", "/admin/v1/shards/moves", body)
        do {
            let moves = try JSONDecoder().decode(Outcome.self, from: Data(answer)).moves
            return (moves, !isDryRun && (mayHaveBeenDone || !moves.isEmpty))
        } catch {
            throw .unavailable("cannot parse the node's response to the shard change: \(error)")
        }
    }

    /// Whether the leaders of the groups that these shards go to have them.
    public func haveArrived(_ moves: [ShardMove]) async -> Bool {
        let leaders = await groupLeaders()
        return moves.allSatisfy { leaders[$0.to]?.shards.contains($0.shard) == true }
    }
}
