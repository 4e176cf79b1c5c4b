import KVConfiguration
import KVNode
import KVPosix
import NIOCore

/// The threads, files and clocks of the real machine that a node runs on.
struct Machine {
    let home: any EventLoop
    let environment: NodeEnvironment

    /// How much lower the background threads' priority is.
    private static let backgroundNiceness: Int32 = 10

    init(_ configuration: NodeConfiguration, home: any EventLoop, clock: PosixClock) {
        self.home = home
        var environment = NodeEnvironment(
            fileSystem: PosixFileSystem(),
            home: NIOScheduler(home),
            logThread: ThreadScheduler(name: "log"),
            readers: ThreadWorkerPool(name: "read", count: configuration.storage.readThreads),
            scanners: ThreadWorkerPool(name: "scan", count: configuration.storage.readThreads),
            sweepers: ThreadWorkerPool(name: "expiry", count: configuration.storage.backgroundThreads),
            errands: ThreadWorkerPool(name: "errand", count: 2),
            background: ThreadWorkerPool(
                name: "background",
                count: configuration.storage.backgroundThreads,
                niceness: Self.backgroundNiceness
            ),
            flushers: ThreadWorkerPool(name: "flush", count: 1, niceness: Self.backgroundNiceness),
            clock: clock,
            randomness: SystemRandomness()
        )
        if configuration.groupLoopCount > 1 {
            environment.groupLoops = ThreadLoops(name: "group", count: configuration.groupLoopCount)
        }
        self.environment = environment
    }
}
