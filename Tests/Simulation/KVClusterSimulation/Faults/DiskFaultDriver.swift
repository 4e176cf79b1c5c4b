import KVBase
import KVSimulation
import KVStorage

/// Injects disk errors, full disks and bit flips, and restarts stopped nodes as a supervisor would.
// SENDABLE: the simulator runs in one thread.
final class DiskFaultDriver: @unchecked Sendable {
    private let world: SimulatedWorld
    private let cluster: SimulatedCluster
    private let faults: SimulationOptions.Faults
    private let randomness: SeededRandomness
    private var isStopped = false
    private var ended: UInt64 = 0
    /// The hosts that may get bit flips: a fixed minority, so that intact copies remain.
    private let decaying: [SimulatedCluster.Host]
    private(set) var restarts = 0

    init(_ world: SimulatedWorld, _ cluster: SimulatedCluster, _ options: SimulationOptions) {
        self.world = world
        self.cluster = cluster
        faults = options.faults
        randomness = world.randomness.split()
        let minority = faults.contains(.bitFlip) ? (cluster.hosts.count - 1) / 2 : 0
        let first = randomness.below(cluster.hosts.count)
        decaying = (0..<minority).map { [hosts = cluster.hosts] in hosts[(first + $0) % hosts.count] }
    }

    func begin() {
        later()
        supervise()
    }

    /// Ends all disk faults; flipped bits remain.
    func end() {
        isStopped = true
        ended = world.now
        for host in cluster.hosts { heal(host.disk) }
    }

    /// Hosts whose log is damaged: they refuse to start, and wait for an administrator who replaces them.
    var lost: Set<NodeID> { Set(decaying.filter { $0.node == nil && $0.refusal != nil }.map(\.id)) }

    private func later() {
        world.after(100_000_000 + UInt64(randomness.below(700_000_000))) { [self] in
            guard !isStopped else { return }
            strike()
            later()
        }
    }

    private func strike() {
        let kinds: [SimulationOptions.Faults] = [.diskError, .diskFull, .bitFlip].filter { faults.contains($0) }
        let host = cluster.hosts[randomness.below(cluster.hosts.count)]
        switch kinds[randomness.below(kinds.count)] {
        case .diskError: fail(host.disk)
        case .diskFull: fill(host.disk)
        default: decay()
        }
    }

    /// The size of a node's disk reserve on these disks.
    private static let reserveBytes = 64 << 20

    private func heal(_ disk: SimulatedFileSystem) {
        disk.faults.errorProbability = 0
        disk.faults.synchronizeErrorProbability = 0
        disk.faults.readErrorProbability = 0
        disk.faults.capacityBytes = nil
    }

    private func fail(_ disk: SimulatedFileSystem) {
        switch randomness.below(3) {
        case 0: disk.faults.errorProbability = [0.02, 0.3][randomness.below(2)]
        case 1: disk.faults.synchronizeErrorProbability = [0.05, 0.5][randomness.below(2)]
        default: disk.faults.readErrorProbability = [0.05, 0.5][randomness.below(2)]
        }
        world.after(20_000_000 + UInt64(randomness.below(400_000_000))) { [self] in heal(disk) }
    }

    /// Leaves little free space; in half of the cases, even the node's reserve does not help.
    static func fill(_ disk: SimulatedFileSystem, _ randomness: SeededRandomness) {
        let missing = randomness.chance(0.5) ? reserveBytes : 0
        disk.faults.capacityBytes = max(0, disk.usedBytes - missing) + randomness.below(24_000)
    }

    private func fill(_ disk: SimulatedFileSystem) {
        guard disk.faults.capacityBytes == nil else { return }
        Self.fill(disk, randomness)
        world.after(200_000_000 + UInt64(randomness.below(1_500_000_000))) { [self] in heal(disk) }
    }

    /// Flips a bit in a file that is no longer written.
    private func decay() {
        guard !decaying.isEmpty else { return }
        let host = decaying[randomness.below(decaying.count)]
        let files = host.disk.allFiles()
        let newestSegment = files.last { $0.hasSuffix(".log") }
        let cold = files.filter { path in
            // Tables are read sooner or later, but log segments only at a restart or for a lagging follower.
            SSTableCheck.isTable(path) || (path.hasSuffix(".log") && path != newestSegment && randomness.below(8) == 0)
        }
        guard !cold.isEmpty else { return }
        let path = cold[randomness.below(cold.count)]
        guard let size = host.disk.content(of: path)?.count, size > 0 else { return }
        host.disk.flipBit(randomness.below(size * 8), of: path)
    }

    private func losePower(_ host: SimulatedCluster.Host) {
        world.after(UInt64(randomness.below(400_000_000))) { [self] in
            guard !isStopped, host.node != nil else { return }
            cluster.crash(host, .loseAll)
            world.after(100_000_000) { [self] in cluster.start(host) }
        }
    }

    /// A node that stopped or refused to start is restarted after a while.
    private func supervise() {
        world.after(200_000_000 + UInt64(randomness.below(500_000_000))) { [self] in
            // Keep restarting for three seconds after the last fault. A node that stops later has another problem.
            guard !isStopped || world.now < ended + 3_000_000_000 else { return }
            for host in cluster.hosts where host.domain?.isPaused != true {
                let isRefused = host.isWanted && host.node == nil && host.domain == nil && host.refusal != nil
                guard isRefused || host.node?.stops.isEmpty == false else { continue }
                if !isRefused { restarts += 1 }
                // Half of the restarts are power cycles.
                let isPowerLost = randomness.chance(0.5)
                if isPowerLost { cluster.crash(host, .random) }
                cluster.restart(host)
                // Otherwise, sometimes cut the power just after the restart. The new process may by then have read
                // cached data that a failed sync never stored.
                if !isPowerLost, !isStopped, randomness.chance(0.5) { losePower(host) }
            }
            supervise()
        }
    }
}
