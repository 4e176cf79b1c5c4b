import KVBase
import KVReplication
import KVStorage

/// Checks after each entry that all replicas have made the same changes.
///
/// A leader stores the changes that its executor computed, and from which it answered the client. Its followers run
/// the logged commands instead. A tablet's mark has a hash of all its changes, so equal marks show equal outcomes.
struct AppliedMarks {
    private struct Position: Hashable {
        let group: GroupID
        let shard: ShardID
        let epoch: Epoch
        let index: LogIndex
    }

    private var known: [Position: (revision: UInt64, hash: UInt64, node: NodeID)] = [:]

    /// Returns the difference between the replica and another one at the same index, if there is any.
    mutating func compare(_ replica: GroupReplica, on node: NodeID) -> String? {
        guard replica.id != .controller else { return nil }
        for hosted in replica.tablets where !hosted.isReleased {
            let mark = hosted.tablet.mark
            let position = Position(group: replica.id, shard: hosted.shard, epoch: mark.epoch, index: mark.appliedIndex)
            let found = (revision: mark.revision, hash: mark.chainedHash, node: node)
            guard let other = known.updateValue(found, forKey: position),
                (other.revision, other.hash) != (found.revision, found.hash)
            else { continue }
            return "\(position): \(found), but \(other)"
        }
        return nil
    }
}
