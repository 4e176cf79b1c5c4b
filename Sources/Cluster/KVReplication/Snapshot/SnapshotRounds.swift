import KVBase
import KVStorage

/// Lets a transfer that outlasts the log continue with the tables that were flushed meanwhile.
///
/// Each *round* is a whole snapshot: the files of the previous round, which the receiver has kept, and the flushes since.
/// If a tablet's present files mean less to send, the round takes those instead.
/// If clients write more slowly than the files travel, the rounds shrink until the log covers one of them.
struct SnapshotRounds {
    enum Next: Equatable {
        case install
        case anotherRound
        /// The clients write too fast.
        case giveUp
    }

    /// With rounds that shrink by a tenth each, this many turn a terabyte into 30 MB.
    private static let roundsMax = 100
    /// How long the files wait for the next round; the receiver keeps its copies equally long.
    private static let waitNanosecondsMax: UInt64 = 3_600_000_000_000

    /// The trail of each of the group's tablets.
    let trails: [FlushTrail]
    private let names: [GroupManifestState.TabletName]
    /// The number of rounds that have arrived.
    private(set) var count = 0
    private var lastArrival: UInt64 = 0
    /// How many more bytes may be sent in rounds that do not shrink.
    private var spareBytes: UInt64 = 0

    init(of group: GroupReplica) {
        (trails, names) = (group.tablets.map { FlushTrail(of: $0.tablet) }, group.tablets.map(\.name))
    }

    /// The size of the files that the next round would have to send.
    func addedBytes(_ group: GroupReplica) -> UInt64 {
        zip(trails, group.tablets).reduce(0) { $0 + $1.0.addedBytes(of: $1.1.tablet) }
    }

    /// Whether the group still has the same tablets, and room on its disk for the files of the trails.
    func canContinue(_ group: GroupReplica) -> Bool { group.tablets.map(\.name) == names && !group.isOwnDiskFull }

    func hasWaitedTooLong(now: UInt64) -> Bool { now > lastArrival + Self.waitNanosecondsMax }

    /// Decides what follows a round that had to send `sentBytes`.
    ///
    /// `hasLog` says whether the log still has all entries after the round, and `isLogLong` whether it may soon lose them.
    mutating func arrived(sentBytes: UInt64, hasLog: Bool, isLogLong: Bool, in group: GroupReplica) -> Next {
        // A busy moment must not cost all progress, because starting over would send everything again.
        if count == 0 { spareBytes = sentBytes / 2 }
        (count, lastArrival) = (count + 1, group.host.clock.monotonicNanoseconds)
        let added = addedBytes(group)
        let next = Self.next(
            sentBytes: sentBytes,
            addedBytes: added,
            round: count,
            hasLog: hasLog,
            isLogLong: isLogLong
        )
        guard next == .giveUp, added < spareBytes, count < Self.roundsMax else { return next }
        spareBytes -= added
        return .anotherRound
    }

    static func next(sentBytes: UInt64, addedBytes: UInt64, round: Int, hasLog: Bool, isLogLong: Bool) -> Next {
        let isShrinking = addedBytes < sentBytes - sentBytes / 10 && round < roundsMax
        guard hasLog else { return isShrinking ? .anotherRound : .giveUp }
        return isLogLong && isShrinking && addedBytes > 0 ? .anotherRound : .install
    }
}
