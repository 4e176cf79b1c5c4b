import NIOCore

/// A node's place among Redis's masters and replicas, as HELLO, INFO, ROLE and CONFIG GET report it.
enum Replication: Sendable {
    case master(replicas: [ClusterMap.Node])
    /// The master is nil while no group has a known leader.
    case replica(master: ClusterMap.Node?)

    /// The role in HELLO, which says "replica" where the other commands say "slave".
    var roleInHello: String {
        if case .master = self { "master" } else { "replica" }
    }

    /// The value of the setting `replicaof`.
    var replicaOf: String {
        if case .replica(let master?) = self { "\(master.address.host) \(master.address.port)" } else { "" }
    }

    /// The section `replication` of INFO, without the lines for groups.
    var infoLines: [(String, String)] {
        switch self {
        case .master(let replicas):
            [("role", "master"), ("connected_slaves", String(replicas.count))]
                + replicas.enumerated().map { number, node in
                    ("slave\(number)", "ip=\(node.address.host),port=\(node.address.port),state=online,offset=0,lag=0")
                }
        case .replica(nil): [("role", "slave"), ("master_link_status", "down"), ("connected_slaves", "0")]
        case .replica(let master?):
            [
                ("role", "slave"), ("master_host", master.address.host), ("master_port", String(master.address.port)),
                ("master_link_status", master.isConnected ? "up" : "down"), ("master_last_io_seconds_ago", "0"),
                ("master_sync_in_progress", "0"), ("slave_priority", "100"), ("slave_read_only", "1"),
                ("connected_slaves", "0"),
            ]
        }
    }

    /// Writes the reply to ROLE.
    func writeRole(to output: inout ByteBuffer) {
        switch self {
        case .master(let replicas):
            output.writeArrayHead(3)
            output.writeBulk("master")
            output.writeNumber(0)
            output.writeArrayHead(replicas.count)
            for replica in replicas {
                output.writeArrayHead(3)
                output.writeBulk(replica.address.host)
                output.writeBulk(String(replica.address.port))
                output.writeBulk("0")
            }
        case .replica(let master):
            output.writeArrayHead(5)
            output.writeBulk("slave")
            output.writeBulk(master?.address.host ?? "")
            output.writeNumber(Int64(master?.address.port ?? 0))
            output.writeBulk(master?.isConnected == true ? "connected" : "connect")
            output.writeNumber(0)
        }
    }
}
