import KVBase
import KVTransport

/// Tracks running nodes of clusters that are related to this cluster by a recovery.
///
/// Refused nodes reconnect within seconds, so a node that stays silent is forgotten.
package struct RelatedClusters {
    private struct Sighting {
        let hello: PeerHello
        let lineage: Lineage
        let firstSeen: UInt64
        var lastSeen: UInt64
    }

    private static let memoryNanoseconds: UInt64 = 30_000_000_000
    /// The maximum number of tracked nodes; a limit is needed because a connecting node can claim any id.
    private static let countMax = 64

    private var sightings: [Sighting] = []

    /// Records a hello, and returns the nanoseconds since its sender was first seen.
    mutating func note(_ hello: PeerHello, _ lineage: Lineage, now: UInt64) -> UInt64 {
        sightings = recent(now: now)
        let index = sightings.firstIndex { $0.hello.node == hello.node && $0.hello.cluster == hello.cluster }
        if let index {
            sightings[index].lastSeen = now
            return now - sightings[index].firstSeen
        }
        if sightings.count < Self.countMax {
            sightings.append(Sighting(hello: hello, lineage: lineage, firstSeen: now, lastSeen: now))
        }
        return 0
    }

    /// Forgets a host that has entered this cluster, as a survivor of the recovery or as a new member.
    mutating func forget(_ member: PeerHello) {
        sightings.removeAll { $0.hello.node == member.node && $0.hello.addresses["peer"] == member.addresses["peer"] }
    }

    /// The texts of the alarm `cluster_diverged`.
    package func alarmTexts(now: UInt64) -> [String] {
        recent(now: now).map { sighting in
            let (node, cluster) = (sighting.hello.nodeAndAddress, sighting.hello.cluster)
            switch sighting.lineage {
            case .predecessor:
                return
                    "\(node) still runs in cluster \(cluster), from which this cluster was recovered, and may have writes that"
                    + " this cluster lacks. If this cluster is only a practice copy, stop it. Otherwise stop that node and keep its data"
                    + " directory; 'kvctl host reset' prepares the host's return"
            case .successor:
                return
                    "\(node) runs in cluster \(cluster), which was recovered from this cluster's data, and both clusters may take"
                    + " writes. If that node is a practice copy, stop it. If it replaces this cluster, stop all nodes of this cluster and"
                    + " keep their data directories"
            case .sibling:
                return
                    "there are two recovered clusters, and both take writes: this one, and cluster \(cluster) with \(node)."
                    + " Save both with 'kvctl export' and keep the one that clients have written to. Stop the other and move its data"
                    + " directories aside; its hosts can --join with empty ones"
            }
        }
    }

    private func recent(now: UInt64) -> [Sighting] { sightings.filter { now < $0.lastSeen + Self.memoryNanoseconds } }
}

extension PeerHello {
    /// Describes the sender in log lines and alarms.
    package var nodeAndAddress: String { "node \(node)" + (addresses["peer"].map { " at \($0.prefix(300))" } ?? "") }
}
