import KVBase
import KVRaft
package import KVRequests

/// Makes a follower leave reads to its leader for a while, after it could not serve some of them itself.
///
/// Without the pause, each read at a lagging follower would wait in vain before it is forwarded.
struct FollowerReadPause {
    /// How long a follower's confirmed reads may wait for their index to be applied.
    static let patienceNanoseconds: UInt64 = 20_000_000
    static let nanosecondsMin: UInt64 = 1_000_000_000

    private var end: (time: UInt64, index: LogIndex)?

    var lasts: Bool { end != nil }

    /// Starts or extends the pause, which lasts at least until `index` is applied.
    mutating func begin(at now: UInt64, missing index: LogIndex) {
        end = (now + Self.nanosecondsMin, max(index, end?.index ?? 0))
    }

    mutating func tick(at now: UInt64, applied: LogIndex) {
        if let end, now >= end.time, applied >= end.index { self.end = nil }
    }
}

/// Serves linearizable reads at a follower; see "Reads at followers" in docs/design/core.md.
///
/// The reads wait in the replica's `PendingReads`, as at a leader. This struct only wraps the replica.
package struct FollowerReads {
    let group: GroupReplica

    /// Whether the router may submit this request to the replica, although another replica leads.
    package func accepts(_ item: RequestBatch.Item) -> Bool {
        switch item.operation {
        case .get, .head, .collectionRead, .transaction, .across: break
        default: return false
        }
        return !item.isWrite && group.settings.followerReads && !group.followerReadPause.lasts
            && !(group.settings.leases && item.consistency == .lease && group.settings.forwardsLeaseReads) && isFit
    }

    private var isFit: Bool {
        group.stopReason == nil && !group.isQuarantined && !group.pipeline.isInstalling
            && group.host.disk.suspicion == nil && group.millisecondsAhead == 0 && !group.mayBeReplaced
    }

    /// Asks the leader for the read index of this turn's reads.
    func beginRound() {
        group.beginReadRound()
        group.carryOutEffects()
    }

    /// Forwards the reads that the leader confirmed without its time, because they cannot decide expiry here.
    func decline(_ batch: PendingReads.Batch) { forward([batch], at: group.host.clock.monotonicNanoseconds) }

    /// Leaves further reads to the leader, which has not answered a request for a read index.
    func noteFailedRound() { group.followerReadPause.begin(at: group.host.clock.monotonicNanoseconds, missing: 0) }

    /// Forwards the confirmed reads for which this replica is too far behind.
    func tick(at now: UInt64) {
        let applied = group.core.log.applied
        group.followerReadPause.tick(at: now, applied: applied)
        guard group.core.role != .leader, group.reads.count > 0, now > FollowerReadPause.patienceNanoseconds else {
            return
        }
        let late = group.reads.takeLagging(applied: applied, confirmedBy: now - FollowerReadPause.patienceNanoseconds)
        forward(late, at: now)
    }

    private func forward(_ batches: [PendingReads.Batch], at now: UInt64) {
        for batch in batches {
            group.followerReadPause.begin(at: now, missing: batch.index)
            batch.visit(group.passToLeader)
            group.counters.readsPassedToLeader += UInt64(batch.readCount - batch.items.count)
            group.withdrawViewRequests(of: batch)
        }
    }
}

extension GroupReplica {
    package var followerReads: FollowerReads { FollowerReads(group: self) }

    /// Forwards a read that only the leader can answer.
    func passToLeader(_ request: RoutedRequest, _ origin: Origin) {
        counters.readsPassedToLeader += 1
        observer?.passToLeader(request, origin: origin)
    }

    func passToLeader(_ read: HeldRequest) { read.withRequest { passToLeader($0, read.origin) } }

    /// Adds the time to a leader's answer with a read index, unless the follower would also have to shift timestamps.
    func addTime(to message: inout Message) {
        guard case .readIndexResponse(let request, let index?, _) = message.payload, millisecondsAhead == 0 else {
            return
        }
        message.payload = .readIndexResponse(request: request, index: index, time: logTime)
    }
}
