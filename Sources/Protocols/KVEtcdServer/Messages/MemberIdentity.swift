import KVAdminModel
import KVBase
import KVEtcd

/// The ids by which etcd's clients know this node and its keyspace.
struct MemberIdentity {
    let cluster: UInt64
    let member: UInt64

    /// Encodes the field `header`, which is the first of every response.
    func header(of reply: EtcdReply) -> [UInt8] {
        var bytes: [UInt8] = []
        func append(field: UInt8, _ number: UInt64) {
            guard number != 0 else { return }
            bytes.append(field << 3)
            bytes.append(varint: number)
        }
        bytes.reserveCapacity(48)
        bytes.append(1 << 3 | 2)
        bytes.append(0)
        append(field: 1, cluster)
        append(field: 2, member)
        append(field: 3, UInt64(bitPattern: reply.revision))
        append(field: 4, reply.term)
        bytes[1] = UInt8(bytes.count - 2)
        return bytes
    }
}

extension MemberIdentity {
    /// Each keyspace looks like a cluster of its own, because it has its own revisions and terms.
    init(_ status: NodeStatus, keyspace: Int) {
        cluster = (ClusterID(status.cluster).map { $0.high ^ $0.low } ?? 0) &+ UInt64(keyspace)
        member = UInt64(status.node) ?? 0
    }
}
