package import KVBase
import KVEnvironment
import KVReplication
import KVStorage

/// A deletion in progress, with the resources that it waits for.
struct ReplicaDeleter {
    var steps = ReplicaDeletion()
    /// The stopped replica, until its files are being closed.
    var replica: GroupReplica?
    weak var lease: GroupDirectory.Lease?
    /// An index of group 0 at which the replica is no longer listed.
    let viewIndex: LogIndex
}

// Deletes replicas that have left their groups.

extension Node {
    /// Whether the files of a former replica are still on the disk.
    package var isDeletingReplicas: Bool { !groups.deletions.isEmpty }

    /// Sees each replica as it stops for deletion; for tests.
    package var onReplicaDeleted: ((GroupID, ReplicaID) -> Void)? {
        get { groups.onDeleted }
        set { groups.onDeleted = newValue }
    }

    /// Stops the replicas that group 0 no longer lists, and resumes interrupted deletions.
    func deleteReplicas(goneFrom desired: DesiredReplicas) {
        guard !settings.plantedBugs.contains(.keepsWhatIsGone) else { return }
        for group in sortedGroups where desired.isGone(group.replica, of: group.id) {
            retire(group)
            beginDeletion(of: group.id, group)
        }
        for id in groups.leftovers.ordered() { beginDeletion(of: id, nil) }
        // The alarm about a replica that cannot be created stays for as long as the replica is needed.
        for id in groups.unopened.ordered() where !desired.replicas.contains(where: { $0.group == id }) {
            beginDeletion(of: id, nil)
        }
    }

    private func retire(_ group: GroupReplica) {
        let id = group.id
        log.notice(
            "deleting a replica that has left its group",
            metadata: ["group": "\(id)", "replica": "\(group.replica)"]
        )
        groups.remove(id)
        snapshots.forget(id)
        for hosted in group.tablets { storage.deletedWork.add(hosted.tablet.statistics) }
        group.stop("its replica has moved to another node, or the group was removed; try again")
        // The replica's last writes must reach the log before the record that voids them.
        host.submitWork()
        health.clear(.groupStopped, of: id)
        groups.onDeleted?(id, group.replica)
        leadersChanged(of: [id])
        turnEnd.ask()
    }

    private func beginDeletion(of id: GroupID, _ replica: GroupReplica?) {
        groups.leftovers.remove(id)
        groups.unopened.remove(id)
        // A leftover either never ran, or was marked after its view became durable.
        let viewIndex = replica == nil ? 0 : controller.appliedIndex
        groups.deletions[id] = ReplicaDeleter(replica: replica, lease: replica?.directoryLease, viewIndex: viewIndex)
        continueDeletion(of: id)
    }

    /// Retries failed steps and checks again for readers; called periodically.
    func continueDeletions() {
        for id in groups.deletions.keys.ordered() { continueDeletion(of: id) }
    }

    private func continueDeletion(of id: GroupID) {
        guard var deleter = groups.deletions[id], let control = groups[.controller], !isStopping else { return }
        guard !deleter.steps.isFinished else {
            groups.deletions[id] = nil
            health.clear(.groupStopped, of: id)
            log.info("deleted the files of a replica", metadata: ["group": "\(id)"])
            // The group may have been placed here again.
            return syncGroups()
        }
        let isViewDurable = control.durableTruncatedIndex >= deleter.viewIndex
        if !isViewDurable { control.flush(through: deleter.viewIndex) }
        let steps = deleter.steps.begin(isViewDurable: isViewDurable, isInUse: deleter.lease != nil)
        let replica = deleter.replica.take()
        groups.deletions[id] = deleter
        for step in steps { run(step, of: id, replica) }
    }

    private func run(_ step: ReplicaDeletion.Step, of id: GroupID, _ replica: GroupReplica?) {
        let directory = GroupDirectory(environment.fileSystem, settings.directory(of: id))
        let end: @Sendable (Result<Void, any Error>) -> Void = { [weak self] in self?.ended(step, of: id, $0) }
        func submit(to workers: any WorkerPool, _ job: @escaping @Sendable () throws -> Void) {
            workers.submit { [home] in
                let result = Result(catching: job)
                home.execute { end(result) }
            }
        }
        switch step {
        case .close: if let replica { replica.closeFiles { end(.success(())) } } else { end(.success(())) }
        case .mark: submit(to: environment.errands) { try directory.markGone() }
        case .forgetLog: host.log.forget(id) { end(.success(())) }
        // Deleting large files is slow, and must not delay manifests or log segments.
        case .removeData: submit(to: environment.background) { try directory.removeData() }
        case .removeMark: submit(to: environment.errands) { try directory.removeMark() }
        }
    }

    private func ended(_ step: ReplicaDeletion.Step, of id: GroupID, _ result: Result<Void, any Error>) {
        switch result {
        case .success:
            groups.deletions[id]?.steps.end(step, hasSucceeded: true)
            continueDeletion(of: id)
        case .failure(let error):
            groups.deletions[id]?.steps.end(step, hasSucceeded: false)
            let text =
                "the files of group \(id)'s former replica cannot be deleted: \(error). Check the disk; the node keeps trying"
            health.raise(.groupStopped, of: id, text)
        }
    }
}
