package import KVBase
import KVEnvironment
import KVRaft
package import KVRequests

// Keeps requests away from a disk that hangs or fails. See "Failing disks" in docs/design/core.md.

extension GroupReplica {
    /// Whether the follower on `node` reports a disk that hangs or fails; meaningful only on the leader.
    package func hasSuspectDisk(on node: NodeID) -> Bool {
        leaderTerm?.followerDisks.suspect.contains { membership.node(of: $0) == node } == true
    }

    /// Whether stale reads and scans go to another replica, because a disk hangs or fails, or entries wait.
    package var defersReads: Bool { (host.disk.isAvoided && core.role != .leader && core.leader != nil) || isHeldBack }

    /// Call this after a read has failed; returns whether the disk is at fault and another replica can take over.
    package func avoidDisk() -> Bool {
        assert(host.home.isCurrentOrIdle)
        guard stopReason == nil, host.checkReadErrors() || host.disk.isAvoided else { return false }
        askForTurn()
        guard core.role == .leader else { return core.configuration.voters.count > 1 }
        let now = host.clock.monotonicNanoseconds
        leaveLeadershipToFitterNode(now)
        return isTransferring || successorWithHealthyDisk(at: now) != nil
    }

    /// Answers a read that the tablets could not serve, unless another replica can serve it.
    func fail(_ read: HeldRequest, unreadable cause: any Error) {
        let error = ServiceError(.corruption, "a key cannot be read: \(cause)")
        let hasOtherReplica = avoidDisk()
        if core.role != .leader, read.item.consistency != .stale {
            return passToLeader(read)
        }
        guard hasOtherReplica else { return read.origin.fail(error) }
        // Leave time for a second attempt to transfer leadership.
        let deadline = host.clock.monotonicNanoseconds + 2 * settings.slowDiskNanoseconds
        workerReads.keep(read, failedWith: error, until: deadline)
    }

    var mayHaveRequestsAtBadDisk: Bool { host.disk.suspicion != nil || workerReads.hasFailed }

    /// Returns the requests that wait for a suspect disk to the router, once another replica leads.
    func releaseRequestsFromDisk(at now: UInt64) {
        guard mayHaveRequestsAtBadDisk else { return }
        if core.role != .leader {
            for batch in reads.takeAll() { returnToRouter(batch) }
        }
        if let error = stuckFollowerError { barriers.failAll(error) }
        guard !defersReads else { return rerouteWorkerRequests() }
        for (read, error) in workerReads.takeFailed(dueBy: now) { read.origin.fail(error) }
        if host.disk.failure == .readsHang, let error = diskError(.timeout) {
            for read in workerReads.takeRunning(dueBy: now) { read.origin.fail(error) }
        }
    }

    /// Takes the reads and programs away from the workers; this replica must not be the leader.
    func rerouteWorkerRequests() {
        let requests = executorWorker.abandonRound() + workerReads.takeAll()
        for request in requests { reroute(request) }
    }

    /// The error for read barriers on a follower that cannot catch up until its disk recovers.
    var stuckFollowerError: ServiceError? {
        guard let failure = host.disk.failure, core.role != .leader, failure == .logHangs || pipeline.isPaused else {
            return nil
        }
        return diskError(.unavailable)
    }

    /// A description of this node's disk problem, for error messages; nil if the disks work.
    package var diskProblem: String? {
        host.disk.suspicion.map { "on \(node(of: replica).map { "node \($0)" } ?? "this node"), \($0.rawValue)" }
    }

    package func diskError(_ code: ServiceError.Code) -> ServiceError? {
        diskProblem.map { ServiceError(code, "\($0); try again or use another node, and check that disk") }
    }
}
