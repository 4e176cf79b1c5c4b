import KVBase
import KVSimulation

/// Makes disks fail, fill up and decay, and starts nodes anew that stopped for it, as a supervisor does.
///
// SENDABLE: the simulator runs in one thread.
final class DiskFaultDriver: @unchecked Sendable {
    private let world: SimulatedWorld
    private let cluster: SimulatedCluster
    private let faults: SimulationOptions.Faults
    private let randomness: SeededRandomness
    private var isStopped = false
    private var ended: UInt64 = 0
    /// Whose bits may turn over: a minority, the same for the whole run, or there may be nobody left who has the data.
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

    /// Disks are well from now on, but for the bits that turned over.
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

    /// What a node keeps of a disk as large as these.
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

    /// There is a little room left, and then none, until someone makes some; half of the time even the node's reserve is of no use.
    private func fill(_ disk: SimulatedFileSystem) {
        guard disk.faults.capacityBytes == nil else { return }
        let missing = randomness.chance(0.5) ? Self.reserveBytes : 0
        disk.faults.capacityBytes = max(0, disk.usedBytes - missing) + randomness.below(24_000)
        world.after(200_000_000 + UInt64(randomness.below(1_500_000_000))) { [self] in heal(disk) }
    }

    /// A bit turns over in what is not written any more.
    private func decay() {
        guard !decaying.isEmpty else { return }
        let host = decaying[randomness.below(decaying.count)]
        let files = host.disk.allFiles()
        let newestSegment = files.last { $0.hasSuffix(".log") }
        let cold = files.filter { path in
            // Tables are met sooner or later; a segment of the log only by who starts anew or needs old entries.
            path.hasSuffix(".sst") || (path.hasSuffix(".log") && path != newestSegment && randomness.below(8) == 0)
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

    /// A node that stopped or refused to start is started anew after a while.
    private func supervise() {
        world.after(200_000_000 + UInt64(randomness.below(500_000_000))) { [self] in
            // After the last fault once, and again for what was under way: who still stops then does so for another reason.
            guard !isStopped || world.now < ended + 3_000_000_000 else { return }
            for host in cluster.hosts where host.domain?.isPaused != true {
                let isRefused = host.isWanted && host.node == nil && host.domain == nil && host.refusal != nil
                guard isRefused || host.node?.stops.isEmpty == false else { continue }
                if !isRefused { restarts += 1 }
                // Often the machine is switched off and on for it.
                let isPowerLost = randomness.chance(0.5)
                if isPowerLost { cluster.crash(host, .random) }
                cluster.restart(host)
                // Or a little later: what a failed sync did not bring to the disk is in memory for the new process to read, and then nowhere.
                if !isPowerLost, !isStopped, randomness.chance(0.5) { losePower(host) }
            }
            supervise()
        }
    }
}
