package import KVBase
import KVNodeCore
import KVReplication
import KVRequests
import KVShard
import Logging

/// Unlocks the shards that this node leads if their round's coordinator does not finish them.
///
/// A shard never unlocks by itself. The shard's leader asks shard 0 to close the round. If the round was committed, the
/// leader then applies the writes that shard 0 returns. In either case, it unlocks the shard.
package final class LockResolver {
    private struct Watch {
        let round: RoundID
        let since: UInt64
        var call: UInt64?
    }

    /// How long a round may keep a shard locked before the shard's leader asks shard 0 for the round's outcome.
    private static let patienceNanoseconds: UInt64 = 50_000_000

    private let core: NodeCore
    private let calls: RoundCalls
    private var watches: [ShardID: Watch] = [:]
    /// The number of shards that this node has unlocked in place of a coordinator.
    package private(set) var resolvedCount: UInt64 = 0

    init(_ core: NodeCore, _ calls: RoundCalls) {
        self.core = core
        self.calls = calls
    }

    package var isIdle: Bool { watches.isEmpty }

    /// The locked shards that this node leads, and since when their rounds have held them, in monotonic nanoseconds.
    package var lockedShards: [(shard: ShardID, since: UInt64)] {
        watches.map { ($0.key, $0.value.since) }.ordered { $0.0 < $1.0 }
    }

    package func tick(now: UInt64) {
        var former = exchange(&watches, with: [:])
        for group in core.groups.roster.awake where group.isLeader {
            // After a recovery, another group may have a newer copy of the shard.
            for (shard, round) in group.heldLocks where !isOutdated(shard, in: group) {
                let known = former[shard]?.round == round ? former.removeValue(forKey: shard) : nil
                watches[shard] = known ?? Watch(round: round, since: now)
                if let known, known.call == nil, now - known.since >= Self.patienceNanoseconds {
                    resolve(round, in: shard)
                }
            }
        }
        for watch in former.values { watch.call.map(calls.cancel) }
    }

    private func isOutdated(_ shard: ShardID, in group: GroupReplica) -> Bool {
        core.cluster.owner(of: shard).map {
            $0.group != group.id && $0.epoch > group.tablet(of: shard)?.presentEpoch ?? $0.epoch
        } == true
    }

    private func resolve(_ round: RoundID, in shard: ShardID) {
        guard calls.canAddress(shard), !core.settings.plantedBugs.contains(.neverResolves) else { return }
        send(RoundCommand(round, .resolve(shard)), to: .ofCoordinator, for: shard) { [self] reply in
            let writes = try reply.value?.withUnsafeBytes { try RoundRows.decode($0).writes }
            send(RoundCommand(round, .finish(writes)), to: shard, for: shard) { [self] _ in resolvedCount += 1 }
        }
    }

    /// Sends a step; after a failure, the next tick starts over.
    private func send(
        _ command: RoundCommand,
        to target: ShardID,
        for shard: ShardID,
        then next: @escaping (OwnedReply) throws -> Void
    ) {
        let call = calls.send(command, to: target, repeatingUntil: .max) { [self] answer in
            watches[shard]?.call = nil
            do { try next(answer.get()) } catch { core.log.noteFailed(command.round, in: shard, error) }
        }
        watches[shard]?.call = call
    }
}

extension Logger {
    func noteFailed(_ round: RoundID, in shard: ShardID, _ cause: any Error) {
        let error = cause as? ServiceError
        guard error?.isRetryable != true, error?.code != .unknownOutcome else { return }
        self.error(
            "a transaction across groups could not be finished",
            metadata: ["round": "\(round)", "shard": "\(shard)", "error": "\(error?.message ?? "\(cause)")"]
        )
    }
}
