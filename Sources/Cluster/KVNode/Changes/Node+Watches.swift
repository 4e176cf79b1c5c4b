import KVBase
package import KVRequests
package import KVService

// The node's side of `ChangeService.changes`.

extension Node {
    @discardableResult
    package func changes(_ query: ChangeQuery, completion: @escaping ChangeCompletion) -> ChangeWait {
        let open = OpenChangeQuery(query, at: self, completion)
        // Never inside the caller, which may be the completion of another query.
        home.execute { [self] in
            do throws(ServiceError) { try checkChangeQuery(query) } catch {
                return completion(.failure(ChangeFailure(error)))
            }
            let id = changeFeed.makeID()
            changeFeed.queries[id] = open
            open.begin(id: id)
        }
        return ChangeWait { [home, weak open] in home.execute { [open] in open?.endWait(byCaller: true) } }
    }

    private func checkChangeQuery(_ query: ChangeQuery) throws(ServiceError) {
        if let retirement { throw retirement }
        try query.check()
        if case .after(let position) = query.start {
            try position.check(isOf: identity.cluster, shardCount: shardMap.shardCount)
        }
        guard changeFeed.queries.count < ChangeLimits.queriesMax else {
            let text =
                "node \(settings.node) already serves \(ChangeLimits.queriesMax) watches; use another node, or fewer watches"
            throw ServiceError(.overloaded, text)
        }
    }

    /// The shards that can have a key that matches, ascending.
    func shards(matching filter: ChangeFilter) -> [ShardID] {
        guard filter.prefixes.isEmpty, !filter.keys.isEmpty else { return allShards }
        return Set(filter.keys.map { shardMap.shard(of: Slot(key: $0)) }).ordered()
    }

    /// Answers all open queries and held reads, because the node stops or the stream is off.
    func endWatches(with error: ServiceError) {
        for query in changeFeed.sortedQueries { query.fail(ChangeFailure(error)) }
        stopFollowing()
        for id in changeFeed.held.keys.ordered() { resumeHeldRead(id) }
    }
}
