package import KVBase
import KVEnvironment
package import KVNodeCore
package import KVReplication
import Logging

/// Opens the replicas that group 0 places on this node, and deletes those that have left their groups.
///
/// SENDABLE: touched on the home scheduler only.
package final class ReplicaKeeper: @unchecked Sendable {
    private let core: NodeCore

    /// Receives the events of all replicas.
    package weak var observer: (any GroupObserver)?
    /// Called after the local replica of a group has stopped for deletion.
    package var onGroupLeft: (GroupID) -> Void = { _ in }
    /// The replicas that have stopped and whose files are being deleted.
    private var deletions: [GroupID: ReplicaDeleter] = [:]
    /// Groups that have a directory but no replica, because creating or deleting the replica was interrupted.
    private var leftovers: Set<GroupID>
    /// Groups whose new replica could not be created at the last attempt.
    private var unopened: Set<GroupID> = []
    /// A test hook that is called when a replica stops in order to be deleted.
    package var onReplicaDeleted: ((GroupID, ReplicaID) -> Void)?

    init(_ core: NodeCore, leftovers: Set<GroupID>) {
        self.core = core
        self.leftovers = leftovers
    }

    // MARK: Opening

    /// Creates a `GroupReplica` for each of the given groups.
    package func adopt(_ opened: [OpenedGroup]) {
        assert(core.home.isCurrentOrIdle)
        guard let observer else { return }
        for group in opened {
            let replica = GroupReplica(
                group.id,
                replica: group.core.replica,
                host: core.host,
                settings: core.settings.group,
                machine: group.machine,
                core: group.core,
                membership: group.membership,
                store: group.store,
                openTablet: group.openTablet,
                observer: observer
            )
            core.groups.add(replica, machine: group.machine)
            core.snapshots.host(replica)
        }
    }

    /// Opens the replicas that group 0 places on this node, and deletes those that it no longer lists.
    package func syncGroups() {
        let state = core.controller.state
        let isPlaced = state.placement != nil
        core.host.isPlacementOn = isPlaced
        core.storage.shared.discardsReleased = isPlaced
        if state.featureLevel >= FeatureLevel.floor { core.storage.shared.writesExtendedTables = true }
        guard isPlaced || state.groups.count > core.groups.count, core.lifecycle.isFormed, !core.lifecycle.isStopping,
            !core.lifecycle.isRemoved, !core.lifecycle.isRecovering
        else { return }
        let desired = DesiredReplicas(state: state, node: core.settings.node, incarnation: core.identity.incarnation)
        if isPlaced {
            // A stopped or quarantined replica of group 0 may have a wrong state, so create and delete nothing.
            guard let control = core.groups[.controller], control.stopReason == nil, control.quarantine == nil else {
                return
            }
            deleteReplicas(goneFrom: desired)
        }
        for (id, replica) in desired.replicas where deletions[id] == nil && core.groups.beginOpening(id) {
            leftovers.remove(id)
            unopened.remove(id)
            let opener = NodeOpener(settings: core.settings, environment: core.environment, log: core.log)
            let founders = state.founders[id] ?? [:]
            // With placement on, the new replica may be repairing its group, so do not queue it behind compactions.
            (isPlaced ? core.environment.errands : core.environment.background).submit { [self] in
                let made = Result { () throws in try opener.makeStore(id, replica: replica, founders: founders) }
                core.home.execute { [self] in open(id, made, opener) }
            }
        }
    }

    private func open(_ id: GroupID, _ made: Result<GroupStore, any Error>, _ opener: NodeOpener) {
        core.groups.endOpening(id)
        guard !core.lifecycle.isStopping else { return }
        do {
            let store = try made.get()
            adopt([try opener.openAdded(id, store, core.host.log, core.storage.shared, core.storage.reporter)])
            core.health.clear(.groupStopped, of: id)
            if let reason = core.groups.logLoss { core.groups[id]?.loseLog(reason) }
            core.log.notice("opened a new group", metadata: ["group": "\(id)"])
            core.turnEnd.ask()
        } catch {
            // The next `syncGroups` tries again.
            unopened.insert(id)
            core.health.raise(.groupStopped, of: id, "group \(id) cannot be opened on this node: \(error)")
            core.log.error("cannot open a new group", metadata: ["group": "\(id)", "error": "\(error)"])
        }
    }

    // MARK: Deleting

    /// Stops the replicas that group 0 no longer lists, and resumes interrupted deletions.
    private func deleteReplicas(goneFrom desired: DesiredReplicas) {
        guard !core.settings.plantedBugs.contains(.keepsWhatIsGone) else { return }
        for group in core.groups.sorted where desired.isGone(group.replica, of: group.id) {
            guard core.host.applyGate?.mayDelete(group) != false else { continue }
            retire(group)
            beginDeletion(of: group.id, group)
        }
        for id in leftovers.ordered() { beginDeletion(of: id, nil) }
        // If a replica could not be created, delete its files only once this node no longer needs the replica. The
        // alarm about the failure must stay raised until then.
        for id in unopened.ordered() where !desired.replicas.contains(where: { $0.group == id }) {
            beginDeletion(of: id, nil)
        }
    }

    private func retire(_ group: GroupReplica) {
        let id = group.id
        core.log.notice(
            "deleting a replica that has left its group",
            metadata: ["group": "\(id)", "replica": "\(group.replica)"]
        )
        core.groups.remove(id)
        core.snapshots.forget(id)
        for hosted in group.tablets { core.storage.deletedWork.add(hosted.tablet.statistics) }
        group.stop("its replica has moved to another node, or the group was removed; try again")
        // Submit the replica's pending log writes now. They must reach the log before the record that discards the
        // replica's entries.
        core.host.submitWork()
        core.health.clear(.groupStopped, of: id)
        onReplicaDeleted?(id, group.replica)
        onGroupLeft(id)
        core.turnEnd.ask()
    }

    private func beginDeletion(of id: GroupID, _ replica: GroupReplica?) {
        leftovers.remove(id)
        unopened.remove(id)
        // A leftover directory can be deleted without waiting for group 0. Either its replica never ran, or the
        // replica's removal is already durable.
        let controllerIndex = replica == nil ? 0 : core.controller.appliedIndex
        deletions[id] = ReplicaDeleter(
            replica: replica,
            lease: replica?.directoryLease,
            controllerIndex: controllerIndex
        )
        continueDeletion(of: id)
    }

    /// Retries failed deletion steps, and checks whether readers are still using the replicas' files.
    ///
    /// It is called periodically.
    package func continueDeletions() {
        assert(core.home.isCurrentOrIdle)
        for id in deletions.keys.ordered() { continueDeletion(of: id) }
    }

    private func continueDeletion(of id: GroupID) {
        guard var deleter = deletions[id], let control = core.groups[.controller], !core.lifecycle.isStopping else {
            return
        }
        guard !deleter.steps.isFinished else {
            deletions[id] = nil
            core.health.clear(.groupStopped, of: id)
            core.log.info("deleted the files of a replica", metadata: ["group": "\(id)"])
            // In the meantime, the controller may have assigned the group to this node again.
            return syncGroups()
        }
        let isRemovalDurable = control.durableTruncatedIndex >= deleter.controllerIndex
        if !isRemovalDurable { control.flush(through: deleter.controllerIndex) }
        let steps = deleter.steps.begin(isRemovalDurable: isRemovalDurable, isInUse: deleter.lease != nil)
        let replica = deleter.replica.take()
        deletions[id] = deleter
        for step in steps { run(step, of: id, replica) }
    }

    private func run(_ step: ReplicaDeletion.Step, of id: GroupID, _ replica: GroupReplica?) {
        let directory = GroupDirectory(core.environment.fileSystem, core.settings.directory(of: id))
        let end: @Sendable (Result<Void, any Error>) -> Void = { [weak self] in self?.ended(step, of: id, $0) }
        func submit(to workers: any WorkerPool, _ job: @escaping @Sendable () throws -> Void) {
            workers.submit { [home = core.home] in
                let result = Result(catching: job)
                home.execute { end(result) }
            }
        }
        switch step {
        case .close: if let replica { replica.closeFiles { end(.success(())) } } else { end(.success(())) }
        case .mark: submit(to: core.environment.errands) { try directory.markGone() }
        case .forgetLog: core.host.log.forget(id) { end(.success(())) }
        // Deleting large files is slow, so use a background worker. This avoids delaying work on manifests and log
        // segments.
        case .removeData: submit(to: core.environment.background) { try directory.removeData() }
        case .removeMark: submit(to: core.environment.errands) { try directory.removeMark() }
        }
    }

    private func ended(_ step: ReplicaDeletion.Step, of id: GroupID, _ result: Result<Void, any Error>) {
        switch result {
        case .success:
            deletions[id]?.steps.end(step, hasSucceeded: true)
            continueDeletion(of: id)
        case .failure(let error):
            deletions[id]?.steps.end(step, hasSucceeded: false)
            let text =
                "the files of group \(id)'s former replica cannot be deleted: \(error). Check the disk; the node keeps trying"
            core.health.raise(.groupStopped, of: id, text)
        }
    }
}

/// A deletion in progress, with the resources that it waits for.
struct ReplicaDeleter {
    var steps = ReplicaDeletion()
    /// The stopped replica; nil once the step that closes its files has started.
    var replica: GroupReplica?
    weak var lease: GroupDirectory.Lease?
    /// An index in group 0's log by which the replica had been removed.
    ///
    /// The replica's files are deleted only after group 0's state has been flushed up to this index.
    let controllerIndex: LogIndex
}
