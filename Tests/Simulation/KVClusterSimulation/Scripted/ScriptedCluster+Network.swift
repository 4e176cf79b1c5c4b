package import KVBase
import KVSimulation
import KVTransport

// Faults of the network.

extension ScriptedCluster {
    typealias Held = (message: PeerMessage, from: NodeID, to: NodeID)

    /// Cuts the links between these nodes and all others.
    package func isolate(_ ids: [NodeID]) {
        for id in ids {
            for other in cluster.hosts where !ids.contains(other.id) {
                cluster.network.cut(id, other.id)
                cluster.network.cut(other.id, id)
            }
        }
    }

    /// Cuts only the link between two nodes.
    package func cut(_ one: NodeID, _ other: NodeID) {
        cluster.network.cut(one, other)
        cluster.network.cut(other, one)
    }

    package func heal() { cluster.network.heal() }

    /// Makes the queues toward a node refuse all messages for a while.
    package func fillQueues(to id: NodeID, for duration: Duration) {
        cluster.network.fullUntil[id] = world.now + UInt64(duration / .nanoseconds(1))
    }

    /// Drops the Raft messages of one group to one node for a while.
    package func deafen(_ id: NodeID, to group: GroupID, for duration: Duration) {
        cluster.network.deafUntil[id, default: [:]][group] = world.now + UInt64(duration / .nanoseconds(1))
    }

    /// Sets how long each 1 KiB snapshot chunk takes to reach a node; nil restores full speed.
    package func slowTransfers(to id: NodeID, _ duration: Duration?) {
        cluster.network.pieceNanoseconds[id] = duration.map { UInt64($0 / .nanoseconds(1)) }
    }

    // MARK: Holding messages

    /// Holds back the matching messages until `release` is called.
    func hold(where matches: @escaping (Held) -> Bool) {
        cluster.network.intercepts = { [unowned self] message, from, to in
            guard matches((message, from, to)) else { return false }
            held.append((message, from, to))
            return true
        }
    }

    /// Stops holding messages, sends the held ones that match, and drops the rest.
    func release(where matches: (Held) -> Bool = { _ in true }) {
        hold { _ in false }
        for held in exchange(&held, with: []) where matches(held) {
            cluster.network.resend(held.message, from: held.from, to: held.to)
        }
    }
}
