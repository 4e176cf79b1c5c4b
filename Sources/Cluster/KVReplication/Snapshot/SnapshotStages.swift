import KVBase
import KVStorage

/// Lets a transfer that outlasts the log continue with the tables that were flushed meanwhile.
///
/// Each *stage* is a whole snapshot: the files of the previous stage, which the receiver has kept, and the flushes since.
/// If a tablet's present files mean less to send, the stage takes those instead.
/// If clients write more slowly than the files travel, the stages shrink until the log covers one of them.
struct SnapshotStages {
    enum Next: Equatable {
        case install
        case anotherStage
        /// The clients write too fast.
        case giveUp
    }

    /// With stages that shrink by a tenth each, this many turn a terabyte into 30 MB.
    private static let stagesMax = 100
    /// How long the files wait for the next stage; the receiver keeps its copies equally long.
    private static let waitNanosecondsMax: UInt64 = 3_600_000_000_000

    /// The trail of each of the group's tablets.
    let trails: [FlushTrail]
    private let names: [GroupManifestState.TabletName]
    /// The number of stages that have arrived.
    private(set) var count = 0
    private var lastArrival: UInt64 = 0
    /// How many more bytes may be sent in stages that do not shrink.
    private var spareBytes: UInt64 = 0

    init(of group: GroupReplica) {
        (trails, names) = (group.tablets.map { FlushTrail(of: $0.tablet) }, group.tablets.map(\.name))
    }

    /// The size of the files that the next stage would have to send.
    func addedBytes(_ group: GroupReplica) -> UInt64 {
        zip(trails, group.tablets).reduce(0) { $0 + $1.0.addedBytes(of: $1.1.tablet) }
    }

    /// Whether the group still has the same tablets, and room on its disk for the files of the trails.
    func canContinue(_ group: GroupReplica) -> Bool { group.tablets.map(\.name) == names && !group.isOwnDiskFull }

    func hasWaitedTooLong(now: UInt64) -> Bool { now > lastArrival + Self.waitNanosecondsMax }

    /// Decides what follows a stage that had to send `sentBytes`.
    ///
    /// `hasLog` says whether the log still has all entries after the stage, and `isLogLong` whether it may soon lose them.
    mutating func arrived(sentBytes: UInt64, hasLog: Bool, isLogLong: Bool, in group: GroupReplica) -> Next {
        // A busy moment must not cost all progress, because starting over would send everything again.
        if count == 0 { spareBytes = sentBytes / 2 }
        (count, lastArrival) = (count + 1, group.host.clock.monotonicNanoseconds)
        let added = addedBytes(group)
        let next = Self.next(
            sentBytes: sentBytes,
            addedBytes: added,
            stage: count,
            hasLog: hasLog,
            isLogLong: isLogLong
        )
        guard next == .giveUp, added < spareBytes, count < Self.stagesMax else { return next }
        spareBytes -= added
        return .anotherStage
    }

    static func next(sentBytes: UInt64, addedBytes: UInt64, stage: Int, hasLog: Bool, isLogLong: Bool) -> Next {
        let isShrinking = addedBytes < sentBytes - sentBytes / 10 && stage < stagesMax
        guard hasLog else { return isShrinking ? .anotherStage : .giveUp }
        return isLogLong && isShrinking && addedBytes > 0 ? .anotherStage : .install
    }
}
