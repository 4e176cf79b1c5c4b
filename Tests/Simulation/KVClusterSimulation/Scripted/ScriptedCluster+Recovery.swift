package import KVAdminModel
package import KVBase
import KVEnvironment
import KVNode
package import KVOperations
import KVRequests
import KVSimulation
import Synchronization

extension ScriptedCluster {
    /// Runs `kvctl recover` on a node that is down.
    @discardableResult
    package func recover(_ id: NodeID, following ticket: RecoveryTicket? = nil) throws -> RecoveryTicket? {
        let issued = Mutex<RecoveryTicket?>(nil)
        let error = cluster.recover(cluster.host(id), following: ticket) { new in issued.withLock { $0 = new } }
        if let error { throw error }
        return issued.withLock { $0 }
    }

    /// Cuts the power of these nodes, which must not count as wanted any more, and permits the loss of writes.
    package func lose(_ ids: [NodeID]) {
        permitDataLoss()
        cluster.network.reportsOtherClusters = true
        kill(ids)
    }

    /// Kills nodes, which stay down until `start`.
    func kill(_ ids: [NodeID]) {
        for id in ids {
            crash(id)
            cluster.host(id).isWanted = false
        }
    }

    /// Starts lost nodes from earlier copies of their disks, or with empty disks if `images` lacks them.
    func startAgain(_ ids: [NodeID], from images: [NodeID: SimulatedFileSystem]) throws {
        for id in ids {
            let disk = disk(of: id)
            disk.faults.crashAt = nil
            cluster.wipe(cluster.host(id))
            for path in images[id]?.allFiles() ?? [] {
                try disk.createDurableDirectory(parentDirectory(of: path))
                try disk.replace(path, with: images[id]?.content(of: path) ?? [])
            }
        }
        for id in ids { start(id) }
    }

    /// Makes one call of `kvctl cluster recover`, and follows it to the coordinator.
    ///
    /// - Throws: `ServiceError`, also if the node stops before it has answered.
    package func callRecovery(
        at id: NodeID,
        accepting plan: String? = nil,
        _ choices: ClusterRecoverer.Choices = .init()
    ) throws -> ClusterRecovery {
        func call(_ id: NodeID) throws -> ClusterRecovery {
            try callRecoverer(at: id) {
                $0.recover(accepting: plan, choices, completion: $1)
            }
        }
        do { return try call(id) } catch let error as ServiceError {
            guard let coordinator = error.leader else { throw error }
            return try call(coordinator)
        }
    }

    package func cancelRecovery(at id: NodeID) throws -> ClusterRecovery {
        try callRecoverer(at: id) { $0.cancel(completion: $1) }
    }

    /// Waits until the survivors are known, and returns their preview or the reason why they have none.
    package func previewRecovery(at id: NodeID) throws -> ClusterRecovery {
        try repeatRecoveryCall(at: [id]) { _, report in report.stage == .waiting ? nil : report }
    }

    /// Does what `kvctl cluster recover --accept-data-loss` does after it has shown `accepted`.
    ///
    /// Returns once every group serves, the recovery is blocked, or it would lose more than was accepted.
    @discardableResult
    package func finishRecovery(
        _ accepted: ClusterRecovery,
        at ids: [NodeID],
        keepsLaterWrites: Bool = false
    ) throws -> ClusterRecovery {
        try repeatRecoveryCall(at: ids) { id, report in
            guard report.plan != nil, report.losesNoMore(than: accepted) else {
                return [.serving, .blocked, .preview].contains(report.stage) ? report : nil
            }
            _ = try callRecovery(
                at: id,
                accepting: report.plan,
                .init(acceptsLostSlots: true, keepsLaterWrites: keepsLaterWrites)
            )
            return nil
        }
    }

    /// Asks the nodes in turn, until `judge` returns a result.
    private func repeatRecoveryCall(
        at ids: [NodeID],
        _ judge: (NodeID, ClusterRecovery) throws -> ClusterRecovery?
    ) throws -> ClusterRecovery {
        var last = "no answer"
        for turn in 0..<600 {
            do {
                let id = ids[turn % ids.count]
                let report = try callRecovery(at: id)
                if let result = try judge(id, report) { return result }
                last = report.detail
            } catch let error as ServiceError { last = error.message }
            try run(for: .milliseconds(100))
        }
        throw SimulationViolation("liveness", "the recovery does not end: \(last)\n\(watch.summary)")
    }

    private func callRecoverer(
        at id: NodeID,
        _ call: @escaping @Sendable (ClusterRecoverer, @escaping ClusterRecoverer.Completion) -> Void
    ) throws -> ClusterRecovery {
        let (host, life) = (cluster.host(id), cluster.host(id).life)
        let answer = Mutex<Result<ClusterRecovery, ServiceError>?>(nil)
        tell(id) { call($0.control.clusterRecoverer) { result in answer.withLock { $0 = result } } }
        try wait("node \(id) answers") { answer.withLock { $0 != nil } || host.node == nil || host.life != life }
        guard let result = answer.withLock({ $0 }) else { throw ServiceError(.unavailable, "node \(id) is down") }
        return try result.get()
    }
}
