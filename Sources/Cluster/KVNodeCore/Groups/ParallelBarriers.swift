import KVBase
package import KVEnvironment
package import KVReplication
package import KVRequests

/// Waits for read barriers in several groups concurrently, and reports which groups completed in time.
///
/// SENDABLE: touched on the home scheduler only.
package final class ParallelBarriers: @unchecked Sendable {
    /// Receives the replicas whose barrier completed, and an error if any barrier failed.
    package typealias Completion = @Sendable ([GroupReplica], ServiceError?) -> Void

    private var completion: Completion?
    private var passed: [GroupReplica] = []
    private var failure: ServiceError?
    private var openCount = 0
    private var timeout: (any ScheduledJob)?

    private init(_ completion: @escaping Completion) { self.completion = completion }

    package static func wait(
        for groups: [GroupReplica],
        nanoseconds: UInt64,
        on home: any Scheduler,
        forListing: Bool = false,
        _ completion: @escaping Completion
    ) {
        guard !groups.isEmpty else { return completion([], nil) }
        let barriers = ParallelBarriers(completion)
        barriers.openCount = groups.count
        barriers.timeout = home.schedule(afterNanoseconds: nanoseconds) {
            barriers.failure = ServiceError(.timeout, "a group did not confirm the read in time; try again")
            barriers.finish()
        }
        for group in groups { group.barrier(forListing: forListing) { [weak group] in barriers.note(group, $0) } }
    }

    private func note(_ group: GroupReplica?, _ error: ServiceError?) {
        guard completion != nil else { return }
        if let error { failure = error } else if let group { passed.append(group) }
        openCount -= 1
        if openCount == 0 { finish() }
    }

    private func finish() {
        timeout.take()?.cancel()
        completion.take()?(passed, failure)
        passed = []
    }
}
