import KVConfiguration
import KVListening
import KVNodeCore
import KVPosix
import Logging
import NIOCore

/// The threads, files and clocks of the real machine that a node runs on.
struct Machine {
    let home: any EventLoop
    let scheduler: NIOScheduler
    let environment: NodeEnvironment
    private let readingPools: [ThreadWorkerPool]
    private let backgroundPools: [ThreadWorkerPool]

    /// How much lower the background threads' priority is.
    private static let backgroundNiceness: Int32 = 10
    /// How many groups can prepare large entries before another group has to wait for a thread.
    private static let preparersMax = 16
    /// A small flush waits for its syncs about half of the time, so a single thread would limit the rate of writes.
    private static let flushersCount = 3

    init(_ configuration: NodeConfiguration, home: any EventLoop, clock: PosixClock) {
        (self.home, scheduler) = (home, NIOScheduler(home))
        let (reading, background) = (configuration.storage.readThreads, configuration.storage.backgroundThreads)
        let readers = ThreadWorkerPool(name: "read", count: reading)
        let scanners = ThreadWorkerPool(name: "scan", count: reading)
        let sweepers = ThreadWorkerPool(name: "expiry", count: background)
        let compactors = ThreadWorkerPool(name: "background", count: background, niceness: Self.backgroundNiceness)
        (readingPools, backgroundPools) = ([readers, scanners], [sweepers, compactors])
        var environment = NodeEnvironment(
            fileSystem: PosixFileSystem(),
            home: scheduler,
            logThread: ThreadScheduler(name: "log"),
            readers: readers,
            scanners: scanners,
            sweepers: sweepers,
            errands: ThreadWorkerPool(name: "errand", count: 2),
            background: compactors,
            flushers: ThreadWorkerPool(name: "flush", count: Self.flushersCount, niceness: Self.backgroundNiceness),
            clock: clock,
            randomness: SystemRandomness()
        )
        environment.hasSpareDescriptors = { !DescriptorReserve.isReached(by: .clients) }
        environment.preparers = ThreadWorkerPool(name: "prepare", growingTo: Self.preparersMax)
        if configuration.groupLoopCount > 1 {
            environment.groupLoops = ThreadLoops(name: "group", count: configuration.groupLoopCount)
        }
        self.environment = environment
    }

    /// Applies changes of `storage.threads`, as far as the system allows that many threads.
    func follow(_ storage: NodeConfiguration.Storage, _ log: Logger) {
        for (setting, count, pools) in [
            ("storage.threads.read", storage.readThreads, readingPools),
            ("storage.threads.background", storage.backgroundThreads, backgroundPools),
        ] where pools.map({ $0.resize(to: count) }).contains(false) {
            log.warning(
                "cannot start more threads: lower the setting, or raise the limit on threads (TasksMax, ulimit -u)",
                metadata: ["setting": "\(setting)", "value": "\(count)"]
            )
        }
    }
}
