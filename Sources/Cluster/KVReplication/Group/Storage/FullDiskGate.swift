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
            group.pressure.lacksQuorum(in: group.core.configuration)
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
        case .program, .across, .coordinated: true
        case .round:
            group.observer?.coordinatorHeedsFullDisks == true || RoundCommand(request: request.bytes)?.unlocks == true
        default: SpaceUse(of: request.bytes).fits(room)
        }
    }
}

extension RoundCommand {
    /// Whether the step is needed to free locks, and must therefore be accepted from any coordinator.
    fileprivate var unlocks: Bool {
        switch step {
        case .finish, .resolve: true
        default: false
        }
    }
}
