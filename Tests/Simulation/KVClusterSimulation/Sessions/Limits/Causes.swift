import KVNodeCore
import KVRedisCommands
import KVReplication
import KVRequests
import KVShard
import KVSimulation

/// Knows what could make a node fail a request: the faults over time, and the limits in force.
///
/// Moves, splits and transfers of leadership are not faults.
final class Causes {
    /// How long the cluster may take to reconnect, elect and catch up after a fault has ended.
    private static let recoveryNanoseconds: UInt64 = 2_000_000_000
    /// A client that has read within this time has not stopped reading.
    private static let stallNanosecondsMin: UInt64 = 1_000_000_000

    let limits: LimitLedger
    private let cluster: SimulatedCluster
    /// The limits that `SessionPlan` changes through settings.
    private var configured: [Limit: Int] = [:]
    private let isReplyMemoryScarce: Bool
    private var faultTimes: [UInt64] = []
    /// For each host, the numbers that a restart or a jump of its clock changes.
    private var hostMarks: [[UInt64]]?

    init(_ cluster: SimulatedCluster) {
        (self.cluster, limits) = (cluster, cluster.limits)
        let node = cluster.settings[cluster.hosts[0].id]
        let (atomic, resp) = (node?.group.atomicLimits, cluster.hosts[0].listener?.settings)
        isReplyMemoryScarce = node?.replyBytesMax ?? .max < 1 << 20
        configured[.atomicBytes] = atomic?.bytesMax
        configured[.atomicReadBytes] = atomic?.readBytesMax
        configured[.workingBytes] = atomic?.working.bytesMax
        configured[.queuedCommandBytes] = resp?.queuedBytesMax
        configured[.argumentBytes] = resp?.argumentBytesMax
        configured[.scriptReplyBytes] = resp?.scripts.replyBytesMax
    }

    func value(of limit: Limit) -> Int { configured[limit] ?? limit.value }

    /// Looks for faults; call it more often than the shortest pause or cut lasts.
    func probe() {
        let marks = cluster.hosts.map { [UInt64($0.life), $0.clock.wallOffsetMilliseconds] }
        let hasChanged = exchange(&hostMarks, with: marks) ?? marks != marks
        guard hasChanged || cluster.network.isFaulty || cluster.hosts.contains(where: \.isFaulty) else { return }
        faultTimes.append(cluster.world.now)
    }

    func hasFault(during span: ClosedRange<UInt64>) -> Bool {
        // A probe notices a fault only after it has begun.
        let end = span.upperBound + SessionWorkload.probeNanoseconds
        return faultTimes.contains { $0 <= end && $0 + Self.recoveryNanoseconds >= span.lowerBound }
    }

    /// Whether a node may close a connection now: after a fault, or if a stalled client holds memory that is short.
    func explainsClose(waitingSince start: UInt64, stalledFor stall: UInt64) -> Bool {
        probe()
        let span = start...cluster.world.now
        return hasFault(during: span) || stall >= Self.stallNanosecondsMin && isReplyMemoryScarce
    }
}

extension SimulatedCluster.Host {
    fileprivate var isFaulty: Bool {
        node == nil || domain?.isAlive != true || domain?.isPaused == true || disk.faults.capacityBytes != nil
            || max(diskNanosecondsMax, logNanosecondsMax) > Self.usualDiskNanosecondsMax
    }
}
