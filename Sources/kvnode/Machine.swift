import KVConfiguration
import KVNode
import KVPosix
import NIOCore

/// The threads, files and clocks of the real machine that a node runs on.
struct Machine {
    let home: any EventLoop
    let environment: NodeEnvironment
    private let readingPools: [ThreadWorkerPool]
    private let backgroundPools: [ThreadWorkerPool]

    /// How much lower the background threads' priority is.
    private static let backgroundNiceness: Int32 = 10

    init(_ configuration: NodeConfiguration, home: any EventLoop, clock: PosixClock) {
        self.home = home
        let (reading, background) = (configuration.storage.readThreads, configuration.storage.backgroundThreads)
        let readers = ThreadWorkerPool(name: "read", count: reading)
        let scanners = ThreadWorkerPool(name: "scan", count: reading)
        let sweepers = ThreadWorkerPool(name: "expiry", count: background)
        let compactors = ThreadWorkerPool(name: "background", count: background, niceness: Self.backgroundNiceness)
        (readingPools, backgroundPools) = ([readers, scanners], [sweepers, compactors])
        var environment = NodeEnvironment(
            fileSystem: PosixFileSystem(),
            home: NIOScheduler(home),
            logThread: ThreadScheduler(name: "log"),
            readers: readers,
            scanners: scanners,
            sweepers: sweepers,
            errands: ThreadWorkerPool(name: "errand", count: 2),
            background: compactors,
            flushers: ThreadWorkerPool(name: "flush", count: 1, niceness: Self.backgroundNiceness),
            clock: clock,
            randomness: SystemRandomness()
        )
        if configuration.groupLoopCount > 1 {
            environment.groupLoops = ThreadLoops(name: "group", count: configuration.groupLoopCount)
        }
        self.environment = environment
    }

    /// Applies changes of `storage.threads`.
    func follow(_ storage: NodeConfiguration.Storage) {
        for pool in readingPools { pool.resize(to: storage.readThreads) }
        for pool in backgroundPools { pool.resize(to: storage.backgroundThreads) }
    }
}
