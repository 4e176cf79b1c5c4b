import KVAdminModel
import KVConfiguration
import KVEnvironment
import KVListening
import KVNode
import KVNodeCore
import KVService
import Logging
import NIOCore
import Synchronization

/// Samples the host's resources every few seconds, and raises alarms before a shortage makes the node fail.
final class HostWatch: Sendable {
    fileprivate struct State {
        var readings = HostReadings()
        var isLooking = false
        var descriptors: Watermark
        var memory: Watermark
        var disks: [String: Watermark] = [:]
        var diskFreeBytes: UInt64
    }

    /// Applies new thresholds from the next sample on.
    func follow(_ alarms: NodeConfiguration.Alarms) {
        state.withLock { state in
            let readings = state.readings
            let isLooking = state.isLooking
            state = State(alarms)
            (state.readings, state.isLooking) = (readings, isLooking)
        }
    }

    static let interval = TimeAmount.seconds(2)

    private let node: Node
    private let workers: any WorkerPool
    private let locations: [(name: String, path: String)]
    private let state: Mutex<State>

    init(_ configuration: NodeConfiguration, _ node: Node, workers: any WorkerPool, log: Logger) {
        self.node = node
        self.workers = workers
        let data = configuration.node.dataDirectory
        locations = [("data", data), ("log", configuration.log.directory ?? data)]
        state = Mutex(State(configuration.alarms))
        sayWhatDoesNotFit(configuration, log)
    }

    var readings: HostReadings { state.withLock { $0.readings } }

    /// Samples the host's resources on a worker, because the disk may be slow.
    ///
    /// Does nothing if a sample is already being taken.
    func look() {
        let isFree = state.withLock { state in
            defer { state.isLooking = true }
            return !state.isLooking
        }
        guard isFree else { return }
        workers.submit { [self] in
            let readings = HostReadings.take(locations)
            let alarms = state.withLock { state in
                state.isLooking = false
                state.readings = readings
                return judge(readings, &state)
            }
            for (alarm, text) in alarms { node.setHostAlarm(alarm, text) }
            node.setHostDisks(
                readings.disks.map { NodeStatus.Disk(place: $0.location, freeBytes: $0.free, sizeBytes: $0.size) }
            )
        }
    }

    private func judge(_ readings: HostReadings, _ state: inout State) -> [(NodeAlarm, String?)] {
        var short: [String] = []
        for disk in readings.disks {
            // `Watermark` triggers on high values, so negate the free space. The alarm is raised below `bound`, and
            // cleared 25 % above it.
            let bound = Double(min(state.diskFreeBytes, disk.size / 10))
            let isLow = state.disks[disk.location, default: Watermark(raiseAt: -bound, clearBelow: -bound * 1.25)]
                .update(-Double(disk.free))
            guard isLow, bound > 0 else { continue }
            short.append("\(disk.free >> 20) of \(disk.size >> 20) MiB are free on the \(disk.location) disk")
        }
        let memory = share(readings.residentBytes, readings.memoryLimitBytes)
        // Clients cannot use the descriptors that are reserved for files.
        let forClients = readings.descriptorsMax - DescriptorReserve.count(of: readings.descriptorsMax)
        let descriptors = share(UInt64(readings.openDescriptors), UInt64(forClients))
        let isMemoryHigh = state.memory.update(memory)
        let areDescriptorsLow = state.descriptors.update(descriptors)
        return [
            (.diskLow, short.isEmpty ? nil : short.joined(separator: "; ") + ": free up space or enlarge the disk"),
            (
                .memoryHigh,
                isMemoryHigh
                    ? "the process uses \(readings.residentBytes >> 20) of \(readings.memoryLimitBytes >> 20) MiB: lower"
                        + " memory.limit, or give the process more memory" : nil
            ),
            (
                .descriptorsLow,
                areDescriptorsLow
                    ? "\(readings.openDescriptors) file descriptors are open, and new clients must wait at \(forClients): raise the limit"
                        + " (\(readings.descriptorsMax); LimitNOFILE, ulimit -n) or lower limits.connections" : nil
            ),
        ]
    }

    private func share(_ part: UInt64, _ whole: UInt64) -> Double { whole == 0 ? 0 : Double(part) / Double(whole) }

    /// Warns at startup about settings that exceed this machine's limits.
    private func sayWhatDoesNotFit(_ configuration: NodeConfiguration, _ log: Logger) {
        let descriptors = HostProcess.descriptorsMax
        let wanted = configuration.limits.connections * 2
        if descriptors < wanted {
            log.warning(
                "limits.connections exceeds the limit of open files: lower it, or raise that limit (LimitNOFILE, ulimit -n)",
                metadata: ["connections": "\(configuration.limits.connections)", "open_files": "\(descriptors)"]
            )
        }
        let memory = HostReadings.memoryLimit
        let claims = [
            ("memory.limit", configuration.memoryLimitBytes),
            ("storage.memory_budget", configuration.storage.memoryBudgetBytes),
        ]
        for case (let setting, let bytes?) in claims where UInt64(bytes) > memory / 10 * 9 {
            log.warning(
                "\(setting) exceeds the memory limit of this process: lower it, or raise that limit",
                metadata: ["budget_mib": "\(bytes >> 20)", "memory_mib": "\(memory >> 20)"]
            )
        }
    }
}

extension HostWatch.State {
    /// Starts with these thresholds and no raised alarm.
    fileprivate init(_ alarms: NodeConfiguration.Alarms) {
        let descriptors = Double(alarms.descriptorsPercent) / 100
        let memory = Double(alarms.memoryPercent) / 100
        self.init(
            descriptors: Watermark(raiseAt: descriptors, clearBelow: descriptors * 0.9),
            memory: Watermark(raiseAt: memory, clearBelow: memory * 0.95),
            diskFreeBytes: UInt64(alarms.diskFreeBytes)
        )
    }
}
