import KVBase

/// How far a shard's moves and splits have come in one group's log; it only grows.
struct ShardStage: Sendable, Comparable {
    enum Phase: UInt8 {
        /// In a data group, the tablet is frozen. In group 0, the move to this epoch has not settled.
        case changing
        case settled
        /// Only in group 0: the move or split that leads to the next epoch has started.
        case planned
    }

    var epoch: Epoch
    var phase: Phase

    init(_ epoch: Epoch, _ phase: Phase) { (self.epoch, self.phase) = (epoch, phase) }

    static func < (a: Self, b: Self) -> Bool { (a.epoch, a.phase.rawValue) < (b.epoch, b.phase.rawValue) }
}
