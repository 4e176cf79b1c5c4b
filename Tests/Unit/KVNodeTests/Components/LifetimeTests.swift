import KVBase
import KVEnvironment
import KVReplication
import KVRequests
import KVService
import KVSimulation
import KVTransport
import Logging
import Testing

@testable import KVNode
@testable import KVRouting

/// Components do not retain their node, so work that outlives the node must retain whatever it needs.
struct LifetimeTests {
    @Test func `a forwarded request can be answered after its node was released`() throws {
        let bench = try ComponentBench()
        let core = bench.core
        var (batch, payload) = (RequestBatch(), [UInt8]())
        Array("key".utf8).withUnsafeBytes { batch.get($0, tag: 0) }
        ProxyFormat.append(batch.items[0], of: batch, to: &payload)
        var settings = core.settings
        (settings.members, settings.dataDirectory) = ([settings.members[0]], "/single")
        let replica: GroupReplica
        weak var server: ProxyServer?
        do {
            let node = try Node.open(settings, environment: core.environment, log: core.log)
            node.start(bench.transport)
            bench.run(for: .seconds(3))
            (replica, server) = (try #require(node.hostedReplica(of: GroupID(1))), node.requests.proxyServer)
            node.receive([.requests(ProxiedRequests(id: 1, group: GroupID(1), payload: payload))], from: NodeID(2))
        }
        try #require(server != nil)
        replica.stop("the test has ended")
    }

    @Test func `the inspection for a recovery reads the log while it holds the directory's lock`() throws {
        let bench = try ComponentBench()
        let disk = LockWatchingFileSystem()
        var (settings, environment) = (bench.core.settings, bench.core.environment)
        (settings.members, environment.fileSystem) = ([settings.members[0]], disk.base)
        let node = try Node.open(settings, environment: environment, log: bench.core.log)
        node.start(bench.transport)
        withExtendedLifetime(node) { bench.run(for: .seconds(3)) }
        disk.base.endProcess()

        environment.fileSystem = disk
        _ = try Node.inspectForRecovery(settings, environment: environment, log: bench.core.log)
        #expect(disk.openedAfterUnlock == [])
    }
}

/// Records any file that is opened after the lock object was deallocated.
///
/// A real lock would have been released by then.
///
/// SENDABLE: a simulated world has one thread.
private final class LockWatchingFileSystem: FileSystem, @unchecked Sendable {
    private final class Lock: FileLock {
        func release() {}
    }

    let base = SimulatedFileSystem(seed: 1)
    private(set) var openedAfterUnlock: [String] = []
    private weak var lastLock: Lock?
    private var hasLocked = false

    func lock(_ path: String) -> any FileLock {
        let lock = Lock()
        (lastLock, hasLocked) = (lock, true)
        return lock
    }

    func open(_ path: String, _ mode: OpenMode) throws(FileError) -> any File {
        if hasLocked, lastLock == nil { openedAfterUnlock.append(path) }
        return try base.open(path, mode)
    }

    func createDirectory(_ path: String) throws(FileError) { try base.createDirectory(path) }
    func synchronizeDirectory(_ path: String) throws(FileError) { try base.synchronizeDirectory(path) }
    func list(_ path: String) throws(FileError) -> [String] { try base.list(path) }
    func exists(_ path: String) -> Bool { base.exists(path) }
    func size(_ path: String) throws(FileError) -> UInt64 { try base.size(path) }
    func rename(_ from: String, to: String) throws(FileError) { try base.rename(from, to: to) }
    func remove(_ path: String) throws(FileError) { try base.remove(path) }
    func removeTree(_ path: String) throws(FileError) { try base.removeTree(path) }
    func link(_ from: String, to: String) throws(FileError) { try base.link(from, to: to) }
    func space(_ path: String) throws(FileError) -> DiskSpace { try base.space(path) }
}
