import KVBase
import KVService

/// Describes a picture with the fields of Redis Sentinel.
///
/// Client libraries parse many fields as numbers and fail if one is missing, so a field without a meaning here is 0.
struct SentinelReport {
    typealias Fields = [(name: String, value: String)]

    let picture: SentinelPicture
    let masterName: String
    /// The node whose sentinel is answering.
    let node: NodeID

    var masterAddress: ClientAddress? { picture.master.map { ClientAddress(orHost: $0.address) } }

    /// The fields of the master; nil if the sentinel knows no ready node.
    var master: Fields? {
        guard let master = picture.master else { return nil }
        let own: Fields = [
            ("role-reported", "master"), ("role-reported-time", "0"), ("info-refresh", "0"),
            ("config-epoch", String(picture.switchCount)), ("num-slaves", String(picture.replicas.count)),
            // As in Redis, count the sentinels that are down too. A client's `min_other_sentinels` is then still met
            // during a failure.
            ("num-other-sentinels", String(otherSentinels.count)), ("quorum", "1"),
            ("failover-timeout", String(picture.patienceMilliseconds)), ("parallel-syncs", "1"),
        ]
        return fields(of: master.id, named: masterName, at: master.address, flags: "master") + own
    }

    var replicas: [Fields] {
        picture.replicas.map { replica -> Fields in
            let flags = Self.flags("slave", isUp: replica.isUsable)
            let own: Fields = [
                ("role-reported", "slave"), ("role-reported-time", "0"), ("info-refresh", "0"),
                ("master-link-down-time", "0"), ("master-link-status", replica.isUsable ? "ok" : "err"),
                ("master-host", masterAddress?.host ?? "?"), ("master-port", String(masterAddress?.port ?? 0)),
                ("slave-priority", "100"), ("slave-repl-offset", "0"), ("replica-announced", "1"),
            ]
            let name = ClientAddress(orHost: replica.address).description
            return fields(of: replica.id, named: name, at: replica.address, flags: flags) + own
        }
    }

    var otherSentinels: [Fields] {
        picture.members.filter { $0.id != node }.map { member -> Fields in
            let flags = Self.flags("sentinel", isUp: member.isHeard)
            let own: Fields = [("last-hello-message", "0"), ("voted-leader", "?"), ("voted-leader-epoch", "0")]
            return fields(of: member.id, named: runID(of: member.id), at: member.sentinelAddress, flags: flags) + own
        }
    }

    /// The lines of INFO's section `sentinel`.
    var infoLines: Fields {
        let state = masterAddress.map { "status=ok,address=\($0)" } ?? "status=odown,address=?:0"
        return [
            ("sentinel_masters", "1"), ("sentinel_tilt", "0"), ("sentinel_running_scripts", "0"),
            ("sentinel_scripts_queue_length", "0"), ("sentinel_simulate_failure_flags", "0"),
            (
                "master0",
                "name=\(masterName),\(state),slaves=\(picture.replicas.count),sentinels=\(picture.members.count)"
            ),
        ]
    }

    /// An id of 40 hexadecimal digits, as in Redis, which ends with the node's id.
    func runID(of id: NodeID) -> String { String(picture.cluster.description.prefix(24)) + hexadecimal(id.rawValue) }

    /// The flags of a node; some clients check only for `s_down`, and others only for `disconnected`.
    private static func flags(_ role: String, isUp: Bool) -> String { isUp ? role : "s_down,\(role),disconnected" }

    private func fields(of id: NodeID, named name: String, at announced: String, flags: String) -> Fields {
        let address = ClientAddress(orHost: announced)
        return [
            ("name", name), ("ip", address.host), ("port", String(address.port)), ("runid", runID(of: id)),
            ("flags", flags), ("link-pending-commands", "0"), ("link-refcount", "1"), ("last-ping-sent", "0"),
            ("last-ok-ping-reply", "0"), ("last-ping-reply", "0"),
            ("down-after-milliseconds", String(picture.patienceMilliseconds)),
        ]
    }
}
