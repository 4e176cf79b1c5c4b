import KVBase
import KVRaft
import KVRequests
import KVShard
import KVStorage

/// Decides what a leader accepts while its disk, or too many of its followers' disks, are full.
struct FullDiskGate {
    private let group: GroupReplica

    init(_ group: GroupReplica) { self.group = group }

    var shortage: DiskShortage {
        if group.host.log.isOutOfInodes || group.tablets.contains(where: \.tablet.isOutOfInodes) {
            let remedy = "delete keys, or remove files of other programs from that disk; writes resume automatically"
            return DiskShortage(room, ServiceError(.diskFull, "the leader's disk is out of inodes: \(remedy)"))
        }
        let problem =
            group.lacksQuorumWithRoom
            ? "the disks of too many nodes are full or out of inodes (see their alarms)"
            : "the disk of the leader is full"
        return DiskShortage(room, problem: problem)
    }

    private var room: SpaceUse.Room { group.tablets.first?.tablet.isReserveLow == true ? .exhausted : .bookkeeping }

    func admits(_ request: RoutedRequest) -> Bool {
        // During a leadership transfer, writes wait for the new leader.
        guard group.core.transferTarget == nil else { return true }
        return switch request.item.operation {
        // The leader executor and the coordinator judge a request by what it wrote, after it has run.
        case .program, .across, .coordinated, .sequence, .round: true
        default: SpaceUse(of: request.bytes).fits(room) || (room == .bookkeeping && isRenewal(request))
        }
    }

    /// Whether the applied state shows, without waiting for the disk, that a write only replaces what is stored.
    ///
    /// A write in flight may remove those rows first. The renewal then takes their place, and still adds nothing.
    private func isRenewal(_ request: RoutedRequest) -> Bool {
        guard let renewal = Renewal(request.bytes), let shards = group.shards,
            let machine = shards.machine(of: request.shard), machine.serves(request.epoch)
        else { return false }
        let time = shards.loggedTime
        return renewal.probe.bytes.withUnsafeBytes { bytes in
            guard let probe = try? Request(bytes, from: .logged) else { return false }
            var isConfirmed = false
            let progress = try? machine.reader.read(probe, loggedTime: time, wallTime: time, memoryOnly: true) {
                isConfirmed = renewal.isConfirmed(by: $0)
            }
            return progress == .needsDisk ? renewal.isLikelyIfUncached : isConfirmed
        }
    }
}
