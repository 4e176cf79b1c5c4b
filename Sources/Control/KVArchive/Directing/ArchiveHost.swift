package import KVAdminModel
import KVBase
package import KVEnvironment
package import KVObjectStore
package import KVRequests
package import KVService
package import Logging

/// The node on which scheduled backups run.
///
/// It is their only source of time and randomness, so the simulator can run them.
package struct ArchiveHost: Sendable {
    package typealias Completion<Value> = @Sendable (Result<Value, ServiceError>) -> Void

    let backups: any BackupService
    let cluster: any ClusterService
    let clock: any Clock
    let randomness: any Randomness
    /// Suspends the task, and throws if it is cancelled.
    let sleep: @Sendable (Duration) async throws -> Void
    let log: Logger
    let status: @Sendable () async -> NodeStatus
    let shards: @Sendable (@escaping Completion<ClusterShards>) -> Void
    let open: @Sendable (Destination) async throws -> any ObjectStore

    package init(
        backups: any BackupService,
        cluster: any ClusterService,
        clock: any Clock,
        randomness: any Randomness,
        sleep: @escaping @Sendable (Duration) async throws -> Void,
        log: Logger,
        dataDirectory: String,
        status: @escaping @Sendable () async -> NodeStatus,
        shards: @escaping @Sendable (@escaping Completion<ClusterShards>) -> Void,
        open: @escaping @Sendable (Destination) async throws -> any ObjectStore = { try await $0.open() }
    ) {
        (self.backups, self.cluster, self.clock, self.log) = (backups, cluster, clock, log)
        (self.randomness, self.sleep, self.status, self.shards) = (randomness, sleep, status, shards)
        self.open = { destination in
            guard destination.isInside(dataDirectory) else { return try await open(destination) }
            throw ObjectStoreError(
                .invalid,
                "\(destination) is in the node's data directory, and would be lost with it; choose another disk"
            )
        }
    }

    /// The monotonic clock in milliseconds, for deadlines.
    var steadyMs: UInt64 { clock.monotonicNanoseconds / 1_000_000 }

    /// A random number that JSON can hold exactly.
    func newToken() -> UInt64 { randomness.next() >> 11 }

    /// Sleeps, and returns false if the task was cancelled.
    func pause(_ time: Duration) async -> Bool { (try? await sleep(time)) != nil }

    /// Runs `body`, and cancels it after `limit`; returns nil in that case.
    func within<Value: Sendable>(
        _ limit: Duration,
        _ body: @escaping @Sendable () async throws -> Value
    ) async throws -> Value? {
        try await withThrowingTaskGroup(of: Value?.self) { tasks in
            tasks.addTask { try await body() }
            tasks.addTask {
                try await sleep(limit)
                return nil
            }
            defer { tasks.cancelAll() }
            return try await tasks.next() ?? nil
        }
    }

    /// Runs a job on a node, which may be this one.
    func call<Answer: Document>(_ job: ArchiveJob, on node: String) async throws -> Answer {
        guard let id = UInt64(node) else { throw ServiceError(.internalError, "'\(node)' is not a node id") }
        let question = try job.encoded()
        let bytes = try await answer {
            cluster.call(ArchiveFormat.serviceName, on: NodeID(id), question, completion: $0)
        }
        return try Answer(decoding: bytes, "the answer of node \(node)")
    }
}

extension NodeStatus {
    var controller: Group? { groups.first { $0.id == GroupID.controller.description } }

    /// The term in which this node leads group 0, if it does.
    var directingTerm: UInt64? { controller.flatMap { $0.role == Role.leader.rawValue ? $0.term : nil } }
}

/// Waits for a completion handler, or until the task is cancelled.
func answer<Value: Sendable>(_ call: (@escaping ArchiveHost.Completion<Value>) -> Void) async throws -> Value {
    let (results, continuation) = AsyncStream.makeStream(of: Result<Value, ServiceError>.self)
    call { continuation.yield($0) }
    for await result in results { return try result.get() }
    throw CancellationError()
}

extension Error {
    /// The message for an operator.
    var text: String { (self as? ServiceError)?.message ?? "\(self)" }
}
