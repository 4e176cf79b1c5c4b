import KVEnvironment
import KVLog
package import KVNodeCore
package import KVOperations
import KVReplication
import KVRouting
import KVStorage
package import KVTransport
package import Logging

extension Node {
    /// Opens or creates a data directory, and assembles the node.
    ///
    /// Blocks, so call it before the home scheduler serves requests.
    /// - Throws: `NodeError` with the cause and the remedy; it is safe to try again.
    package static func open(_ settings: NodeSettings, environment: NodeEnvironment, log: Logger) throws -> Node {
        let opener = NodeOpener(settings: settings, environment: environment, log: log)
        do {
            return Node(settings: settings, environment: environment, log: log, parts: try opener.open())
        } catch let error as NodeError {
            throw error
        } catch {
            let failure = "node \(settings.node) cannot open \(settings.dataDirectory)"
            throw NodeError("\(failure): \(error)\(advice(settings, error))")
        }
    }

    /// The remedy for a directory that cannot be opened; empty if the error already names one.
    private static func advice(_ settings: NodeSettings, _ error: any Error) -> String {
        if let remedy = NodeError.remedy(forFileErrorIn: error) { return ". \(remedy)" }
        let tool: String
        switch error {
        case LogError.damaged:
            let log = settings.logDirectory.map { " --log-dir \($0)" } ?? ""
            tool = "'walreplay verify \(settings.dataDirectory)\(log)' shows what is lost"
        case StorageError.corruption: tool = "'sstdump verify \(settings.dataDirectory)' shows what is lost"
        default: return ""
        }
        return
            ". \(tool). If the other nodes are running, give this host a new data directory and run 'kvctl member replace'. Restore a single node from a"
            + " backup, or from the output of the same tool's 'salvage' command"
    }

    /// Reports which data a recovery would keep.
    ///
    /// The data directory is changed only in the ways that a normal start would change it. The call blocks, as `open`
    /// does, and the process must exit afterwards.
    ///
    /// - Throws: `NodeError`.
    package static func inspectForRecovery(
        _ settings: NodeSettings,
        environment: NodeEnvironment,
        log: Logger
    ) throws -> RecoveryReport {
        let node = try open(settings, environment: environment, log: log)
        // Keep the node alive until the report is complete, because releasing the node unlocks the data directory.
        return try withExtendedLifetime(node) { try node.offlineRecovery.recoveryReport() }
    }

    /// Moves this node to a new cluster, in which the lost nodes cannot take part.
    ///
    /// Without a ticket, the node becomes the only voter of group 0. If it holds all shards, it becomes the only voter
    /// of every group. Entries that never reached its log are lost, and uncommitted entries take effect. With a ticket,
    /// the node keeps its data groups and takes group 0 from the node that was recovered first.
    ///
    /// `completion` is called on the home scheduler when everything is durable. The identity changes last, so an
    /// interrupted recovery can be repeated. The process ends afterwards and is started as usual.
    /// - Throws: `NodeError` if the directory cannot be opened, or its data is known to be wrong.
    package static func recover(
        _ settings: NodeSettings,
        following ticket: RecoveryTicket? = nil,
        environment: NodeEnvironment,
        log: Logger,
        completion: @escaping @Sendable (Result<RecoveryTicket, any Error>) -> Void
    ) throws {
        let node = try open(settings, environment: environment, log: log)
        // The replicas refer to the node weakly, so it must outlive the recovery.
        try node.offlineRecovery.run(following: ticket) { result in withExtendedLifetime(node) { completion(result) } }
    }

    private var offlineRecovery: OfflineRecovery { OfflineRecovery(core) }

    /// Starts ticking and talking to peers.
    ///
    /// Call it once, on the home scheduler.
    package func start(_ transport: any PeerTransport) {
        assert(core.home.isCurrentOrIdle)
        core.outbox.attach(transport)
        core.turnEnd.onEnd { [weak self] in self?.endTurn() }
        requests.messageLinks.onDue = { [weak self] in self?.core.turnEnd.ask() }
        requests.messageLinks.leadsKeys = { [weak self] in
            self?.core.groups.sorted.contains { $0.id != .controller && $0.isLeader } ?? false
        }
        core.controller.onChange = { [weak self] in self?.controllerChanged() }
        core.controller.onAccessChange = { [weak self] in self?.control.users.accessChanged() }
        control.users.accessChanged()
        core.storage.reporter.notify = { [weak self] id in self?.core.groups[id]?.noteFlushes() }
        core.host.log.setEvents(
            NodeLogEvents(
                failed: { [weak self] error in self?.logFailed(error) },
                spaceChanged: { [weak self] reason in self?.logSpaceChanged(reason) },
                dropped: { [weak self] in self?.logDropped() }
            )
        )
        for group in core.groups.sorted { group.resumeQuarantine() }
        control.membership.resumeSuperseded()
        control.recoveryParticipant.start()
        control.secondFounding.start()
        control.takeovers.startWatchingRecoveries()
        control.keyUsage.start()
        control.standby.start()
        placementsChanged()
        control.membership.syncPeers()
        control.replicaKeeper.syncGroups()
        core.snapshots.onGivenUp = { [weak self] target, reason in
            self?.core.log.error(
                "gave up sending a snapshot",
                metadata: ["group": "\(target.group)", "node": "\(target.node)", "reason": "\(reason)"]
            )
        }
        control.membership.formIfComplete()
        scheduleTick()
        core.turnEnd.ask()
    }

    private func logFailed(_ error: LogError) {
        let reason = "its log cannot be written (\(error)); check the disk and restart the node"
        for group in core.groups.sorted { group.stop(reason) }
    }

    private func logSpaceChanged(_ reason: FileError?) {
        if let reason {
            core.log.error(
                "no room for the log: writes are refused until disk space is freed",
                metadata: ["reason": "\(reason)"]
            )
        } else {
            core.log.notice("there is room for the log again: writes are accepted")
        }
    }

    private func logDropped() {
        for group in core.groups.sorted { group.logDropped() }
    }
}
