import KVBase
import KVReplication
import KVRequests
import KVShard

/// Removes the commands that one use of a log does not need, so that a copy of the log takes less space.
///
/// Every entry keeps its index, term and time, so the result is still a log without gaps.
package enum LogSieve: Codable, Equatable, Sendable {
    /// Keeps what `ShardRoute`, `ConsistentCut` and `FlushSearch` read, but no keys or values.
    ///
    /// Such a log must never be applied to a tablet.
    case outline
    /// Keeps the entries of some groups that have a command for one of the shards.
    case shards(Set<UInt32>, groups: Set<UInt32>)

    /// The sieve for a replay of these shards through a cut.
    package init(replaying routes: [ShardRoute], within cut: [UInt32: UInt64]) {
        let shards = routes.flatMap { [$0.tablet.shard] + $0.births.map(\.upper.rawValue) }
        self = .shards(Set(shards), groups: Set(routes.flatMap { $0.stays(within: cut) }.map(\.group)))
    }

    package func keeps(_ group: UInt32) -> Bool {
        if case .shards(_, let groups) = self { groups.contains(group) } else { true }
    }

    /// Sifts the payload of a `raftEntries` record (docs/formats/log.md).
    /// - Throws: `damage` if an entry is corrupt.
    package func sift(_ page: [UInt8], of group: UInt32) throws(BackupError) -> [UInt8] {
        let id = GroupID(group)
        var entries = try RetainedLog.entries(page, id)
        guard let first = entries.first, first.index > 0 else { return page }
        // Verify the entries first, because the new checksums would hide any damage.
        _ = try RetainedLog.follow(entries, id, after: first.index - 1)
        for (position, entry) in entries.enumerated() where entry.kind == .commands {
            let payload = try sift(entry, of: group)
            entries[position].payload = payload
            entries[position].checksum = Entry.checksum(group: id, kind: entry.kind, time: entry.time, payload: payload)
        }
        return NodeLogFormat.encodeRun(id, entries)
    }

    private func sift(_ entry: Entry, of group: UInt32) throws(BackupError) -> [UInt8] {
        if case .shards(let shards, _) = self {
            return try entry.shards(in: group).isDisjoint(with: shards) ? [] : entry.payload
        }
        var (builder, hasEtcd) = (EntryBuilder(), false)
        try entry.forEachCommand(in: group) { command, request in
            let (shard, epoch) = (command.shard, command.epoch)
            switch request.first.flatMap(Operation.init) {
            case .shardOrder, .clear, .clearDatabases: builder.append(request, shard: shard, epoch: epoch)
            case .etcdWrite where !hasEtcd:
                hasEtcd = true
                builder.append(UnsafeRawBufferPointer(rebasing: request.prefix(1)), shard: shard, epoch: epoch)
            case .round:
                guard let batch = RoundCommand(request: request)?.outline.batch(in: .ofCoordinator) else { break }
                builder.append(batch.items[0], of: batch, shard: shard, epoch: epoch)
            default: break
            }
        }
        return builder.payload
    }
}

extension RoundCommand {
    /// The same step with empty write sets.
    fileprivate var outline: RoundCommand {
        func emptied(_ writes: WriteSet?) -> WriteSet? { writes.map { _ in WriteSet(time: 0, revision: 0, secret: 0) } }
        var command = self
        switch step {
        case .begin, .lock, .fetch, .resolve: break
        case .part(let number, _): command.step = .part(number: number, [])
        case .finish(let writes): command.step = .finish(emptied(writes))
        case .decide(var shares):
            for index in shares.indices { shares[index].writes = emptied(shares[index].writes) }
            command.step = .decide(shares)
        }
        return command
    }
}
