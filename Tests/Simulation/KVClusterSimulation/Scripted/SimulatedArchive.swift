import KVAdminModel
import KVArchive
import KVBase
import KVFakeObjectStore
import KVNode
import KVObjectStore
import KVRequests
import KVService
import KVSimulation
import Logging
import Synchronization

/// Runs the real `ArchiveService` in each process of a simulated cluster, with a destination that can fail.
// SENDABLE: the simulator runs in one thread.
final class SimulatedArchive: @unchecked Sendable {
    enum Condition: CaseIterable {
        case healthy
        /// Some calls fail, lose their answer, or take seconds.
        case flaky
        case down
        case full
    }

    let store: MemoryStore
    var condition = Condition.healthy
    /// The objects that the destination lists, but does not supply.
    var unreadable: Set<String> = []
    /// The virtual time of each call to the destination.
    private(set) var callTimes: [UInt64] = []
    private let placed: ScriptedCluster
    private let random: SeededRandomness
    private let operatorTasks: SimulatedTasks
    private var services: [NodeID: ArchiveService] = [:]

    init(_ placed: ScriptedCluster, _ random: SeededRandomness) {
        let tasks = SimulatedTasks(placed.world, in: SimulatedDomain("operator"))
        (self.placed, self.random, operatorTasks) = (placed, random, tasks)
        store = MemoryStore(pageCountMax: 40) { try await tasks.sleep($0) }
        store.inject { [weak self] in self?.fault(for: $0) }
        for host in placed.cluster.live { start(on: host) }
        placed.cluster.onOpen = { [weak self, earlier = placed.cluster.onOpen] host, node in
            earlier(host, node)
            self?.start(on: host)
        }
    }

    /// Lets time pass until an operator's task has ended.
    func run<Value: Sendable>(_ body: @escaping @Sendable () async throws -> Value) throws -> Value {
        let result = Mutex<Result<Value, any Error>?>(nil)
        Task(executorPreference: operatorTasks) {
            do {
                let value = try await body()
                result.withLock { $0 = .success(value) }
            } catch { result.withLock { $0 = .failure(error) } }
        }
        return try placed.waitFor("the operator's task ends", seconds: 60) { result.withLock { $0 } }.get()
    }

    func schedule(every interval: UInt64, keep retention: UInt64) throws {
        var schedule = BackupSchedule(destination: "/destination")
        (schedule.intervalSeconds, schedule.retentionSeconds, schedule.alarmAfterSeconds) = (interval, retention, 20)
        _ = try run { [service, schedule] in try await service?.setSchedule(schedule) }
    }

    func status() throws -> BackupScheduleStatus {
        try run { [service] in await service?.status() } ?? BackupScheduleStatus()
    }

    /// Lets time pass until the status meets a condition.
    @discardableResult
    func wait(_ goal: String, until isMet: (BackupScheduleStatus) -> Bool) throws -> BackupScheduleStatus {
        for _ in 0..<400 {
            let current = try status()
            if isMet(current) { return current }
            try placed.run(for: .milliseconds(500))
        }
        throw SimulationViolation("liveness", "\(goal): \(try status())")
    }

    private var service: ArchiveService? { placed.runningMembers.first.flatMap { services[$0.id] } }

    private func start(on host: SimulatedCluster.Host) {
        guard let node = host.node, let domain = host.domain, let cluster = node.clusterService else { return }
        let tasks = SimulatedTasks(placed.world, in: domain)
        let archiveHost = ArchiveHost(
            backups: node,
            cluster: cluster,
            clock: node.steadyClock,
            randomness: random.split(),
            sleep: { try await tasks.sleep($0) },
            log: Logger(label: "") { _ in SwiftLogNoOpLogHandler() },
            dataDirectory: "/data",
            // SAFETY: the node answers at most once. A checked continuation would warn whenever a crash drops the call.
            status: { await withUnsafeContinuation { next in node.status { next.resume(returning: $0) } } },
            shards: { node.shards(completion: $0) },
            open: { [store] _ in store }
        )
        let service = ArchiveService(archiveHost, on: tasks)
        services[host.id] = service
        Task(executorPreference: tasks) { await service.run { _ in } }
    }

    private func fault(for call: MemoryStore.Call) -> MemoryStore.Fault? {
        callTimes.append(placed.world.now)
        if call.kind == .download, unreadable.contains(call.name) { return .fail(.unreadable) }
        switch condition {
        case .down: return .fail(.unavailable)
        case .full where call.isWrite && call.kind != .delete: return .fail(.full)
        case .flaky where random.chance(0.05):
            return random.pick([.fail(.unavailable), .fail(.refused), .loseAnswer, .delay(.seconds(3))])
        default: return .delay(.microseconds(random.below(4_000)))
        }
    }
}

/// Runs Swift tasks in virtual time; they pause and die with their process.
private final class SimulatedTasks: TaskExecutor {
    private let scheduler: SimulatedScheduler

    init(_ world: SimulatedWorld, in domain: SimulatedDomain) { scheduler = world.makeScheduler("tasks", in: domain) }

    func enqueue(_ job: consuming ExecutorJob) {
        let job = UnownedJob(job)
        scheduler.execute { [self] in job.runSynchronously(on: asUnownedTaskExecutor()) }
    }

    func sleep(_ time: Duration) async throws {
        // Unlike a continuation, a stream also ends if the task is cancelled.
        let (wakeups, alarm) = AsyncStream.makeStream(of: Void.self)
        _ = scheduler.schedule(afterNanoseconds: UInt64(time / .nanoseconds(1))) { alarm.yield() }
        for await _ in wakeups { return }
        throw CancellationError()
    }
}
