import KVBase
import KVEnvironment
import KVRaft
package import KVStorage
import Synchronization

/// Opens the tablet in a directory, on a storage thread.
package typealias TabletOpener = @Sendable (_ directory: String) throws -> Tablet

/// A copy of a group's tablets at a single log index, stored in a separate folder.
struct GroupCheckpoint: Sendable {
    let folder: String
    let manifest: SnapshotManifest
}

// Creates and installs snapshots: copies of all tablets at one index.

extension GroupReplica {
    /// Checkpoints all tablets at the applied index.
    ///
    /// Their memtables are sealed in this turn, then flushed, and the tables are linked into a new folder. `completion`
    /// runs on the home scheduler.
    func checkpoint(
        named name: String,
        on workers: any WorkerPool,
        _ completion: @escaping @Sendable (Result<GroupCheckpoint, any Error>) -> Void
    ) {
        let folder = store.path(name)
        let index = core.log.applied
        // The checkpoint must reflect exactly the state at `index`, so refuse if anything is ahead. The membership can
        // be ahead after a restart. A tablet can be ahead if the next entry is only partly applied.
        guard !pipeline.isInstalling, stopReason == nil, !isQuarantined, index >= store.state.membershipIndex,
            machine.tablets.allSatisfy({ $0.tablet.mark.appliedIndex <= index }), let term = core.term(at: index)
        else {
            return completion(
                .failure(SnapshotReceiver.Refusal(reason: "the group's state cannot be copied right now"))
            )
        }
        let (names, loggedTime) = (machine.tablets.map(\.name), machine.loggedTime)
        // Count one extra step, so that the collector also completes for a group without tablets.
        let collector = CheckpointCollector(count: machine.tablets.count + 1) { [host, membership] failure in
            workers.submit {
                let result = Result {
                    if let failure {
                        // Any leftovers are removed when the group is opened.
                        try? host.fileSystem.removeTree(folder)
                        throw failure
                    }
                    var made = try Self.manifest(
                        of: folder,
                        index,
                        term,
                        membership.encoded,
                        host.fileSystem,
                        names: names
                    )
                    made.loggedTime = loggedTime
                    return GroupCheckpoint(folder: folder, manifest: made)
                }
                host.home.execute { completion(result) }
            }
        }
        do {
            try host.fileSystem.createDirectory(folder)
        } catch {
            return completion(.failure(error))
        }
        for hosted in machine.tablets {
            hosted.tablet.checkpoint(into: "\(folder)/\(hosted.shard)") { result in
                if case .failure(let error) = result { collector.finish(error) } else { collector.finish(nil) }
            }
        }
        collector.finish(nil)
    }

    static func manifest(
        of folder: String,
        _ index: LogIndex,
        _ term: Term,
        _ membership: [UInt8],
        _ fileSystem: any FileSystem,
        names: [GroupManifestState.TabletName]
    ) throws -> SnapshotManifest {
        let parts = try names.map { name in
            let directory = "\(folder)/\(name.shard)"
            let files = try fileSystem.list(directory).map { file in
                let path = directory + "/" + file
                // Ignore a failure to read the table's id, because damage is detected later, when the table is sent.
                let uid = SSTableCheck.isTable(file) ? try? SSTableCheck.uid(fileSystem, path) : nil
                return SnapshotManifest.File(name: file, size: try fileSystem.size(path), tableUID: uid ?? 0)
            }
            return SnapshotManifest.Part(shard: name.shard, epoch: name.epoch, files: files)
        }
        return SnapshotManifest(index: index, term: term, membership: membership, parts: parts)
    }

    /// Tells the core that a follower has received all of a snapshot's data.
    func snapshotDelivered(to peer: ReplicaID, _ manifest: SnapshotManifest) {
        // Decoding cannot fail, because the membership was encoded by this same replica.
        guard stopReason == nil, let membership = try? GroupMembership(decoding: manifest.membership) else { return }
        core.snapshotDelivered(
            to: peer,
            index: manifest.index,
            term: manifest.term,
            configuration: membership.configuration
        )
        askForTurn()
    }

    /// Tells the Raft core that a snapshot did not reach the follower `peer`.
    func snapshotFailed(to peer: ReplicaID) {
        guard stopReason == nil else { return }
        core.reportSnapshotFailed(peer)
        askForTurn()
    }

    /// Tells the core that the offered snapshot is missing or cannot be installed.
    func snapshotRefused() {
        guard stopReason == nil else { return }
        core.snapshotRefused()
        askForTurn()
    }

    /// Replaces the current tablets with the received ones.
    ///
    /// 1. The received tablets get new names next to the current ones, and are opened.
    /// 2. One synced edit of the manifest switches to them and moves the truncation point to the snapshot's index.
    /// 3. The core and the state machine resume from that index, and the old tablets are removed.
    ///
    /// A crash before step 2 leaves the old state. A later crash leaves the new state; opening discards the outdated
    /// log.
    func install(
        _ manifest: SnapshotManifest,
        from folder: String,
        _ offer: SnapshotOffer,
        on workers: any WorkerPool,
        _ completion: @escaping @Sendable (Bool) -> Void
    ) {
        guard stopReason == nil, !pipeline.isInstalling else { return completion(false) }
        // Refuse while a shard is being adopted: its new tablet and the snapshot's first tablet would get the same
        // number.
        guard logAllows(manifest), !handover.isLinking else {
            snapshotRefused()
            return completion(false)
        }
        pipeline.beginInstalling()
        let first = store.state.nextNumber
        let names = manifest.parts.enumerated().map { offset, part in
            GroupManifestState.TabletName(shard: part.shard, epoch: part.epoch, number: first + UInt64(offset))
        }
        let (fileSystem, openTablet, directory) = (host.fileSystem, openTablet, store.directory)
        workers.submit { [host] in
            var opened: [HostedTablet] = []
            let outcome = Result {
                for name in names {
                    let path = directory + "/" + name.directory
                    // An aborted installation may have left this directory behind.
                    if fileSystem.exists(path) { try fileSystem.removeTree(path) }
                    try fileSystem.rename("\(folder)/\(name.shard)", to: path)
                }
                try fileSystem.synchronizeDirectory(directory)
                for name in names {
                    opened.append(HostedTablet(name: name, tablet: try openTablet(directory + "/" + name.directory)))
                }
                return opened
            }
            if case .failure = outcome { Self.remove(opened, directory, fileSystem) }
            host.home.execute { [weak self] in self?.commitInstall(outcome, manifest, offer, on: workers, completion) }
        }
    }

    /// Whether the log contains the snapshot's last entry.
    ///
    /// If so, the entries after it must be kept, because they were acknowledged.
    private func keepsLog(_ manifest: SnapshotManifest) -> Bool { core.term(at: manifest.index) == manifest.term }

    /// Whether the log permits installing the snapshot now.
    ///
    /// A log that will be kept must first be durable through the snapshot's index.
    private func logAllows(_ manifest: SnapshotManifest) -> Bool {
        !keepsLog(manifest) || manifest.index <= core.durableIndex
    }

    /// Closes tablets that are no longer needed, and deletes their directories.
    static func remove(_ tablets: [HostedTablet], _ directory: String, _ fileSystem: any FileSystem) {
        for hosted in tablets {
            hosted.tablet.close {
                // Any leftovers are removed when the group is opened.
                try? fileSystem.removeTree(directory + "/" + hosted.name.directory)
            }
        }
    }

    private func commitInstall(
        _ opened: Result<[HostedTablet], any Error>,
        _ manifest: SnapshotManifest,
        _ offer: SnapshotOffer,
        on workers: any WorkerPool,
        _ completion: @escaping @Sendable (Bool) -> Void
    ) {
        guard stopReason == nil, case .success(let tablets) = opened,
            let received = try? GroupMembership(decoding: manifest.membership),  // refused like any other damage
            logAllows(manifest)
        else {
            if case .success(let tablets) = opened { Self.remove(tablets, store.directory, host.fileSystem) }
            pipeline.endInstalling()
            snapshotRefused()
            return completion(false)
        }
        let keepsLog = self.keepsLog(manifest)
        // A sender that runs an older release gives no logged time. This replica's own logged time is still valid then.
        let loggedTime = max(manifest.loggedTime, machine.loggedTime)
        store.change { state in
            state.tablets = tablets.map(\.name)
            state.nextNumber = max(state.nextNumber, (tablets.map(\.name.number).max() ?? 0) + 1)
            state.truncatedIndex = manifest.index
            state.truncatedTerm = manifest.term
            state.loggedTime = loggedTime
            state.installedIndex = manifest.index
            state.membership = manifest.membership
            state.membershipIndex = manifest.index
            for tablet in tablets {
                state.highestEpoch[tablet.shard] = max(state.highestEpoch[tablet.shard] ?? tablet.epoch, tablet.epoch)
            }
        } completion: { [weak self] error in
            guard let self else { return }
            guard error == nil, self.stopReason == nil else {
                self.stop("its manifest cannot be written: \(error.map { "\($0)" } ?? "the group stopped")")
                return completion(false)
            }
            let truncation = TruncationPoint(index: manifest.index, term: manifest.term)
            self.retention.manifestRecorded(truncation)
            let finish: @Sendable () -> Void = { [weak self] in
                self?.finishInstall(tablets, received, on: workers)
                completion(true)
            }
            if keepsLog { finish() } else { self.host.log.reset(self.id, to: truncation, completion: finish) }
        }
    }

    private func finishInstall(_ tablets: [HostedTablet], _ received: GroupMembership, on workers: any WorkerPool) {
        pipeline.endInstalling()
        guard stopReason == nil else { return }
        let old = machine.tablets
        do {
            try machine.replace(tablets)
        } catch {
            return stop("the installed snapshot cannot be read: \(error)")
        }
        machine.advanceTime(to: store.state.loggedTime)
        membership = received
        pipeline.discardEntries()
        failApplying("this node installed a snapshot and cannot tell the result")
        loggedWrites.failAll()
        core.snapshotInstalled()
        health.reset()
        handover.snapshotInstalled()
        endQuarantine()
        reportHistory()
        Self.remove(old, store.directory, host.fileSystem)
        askForTurn()
    }
}

/// Waits for the checkpoints of all tablets.
///
/// SENDABLE: a mutex guards its state.
private final class CheckpointCollector: Sendable {
    private struct State {
        var open: Int
        var failure: (any Error)?
    }

    private let state: Mutex<State>
    private let completion: @Sendable ((any Error)?) -> Void

    init(count: Int, _ completion: @escaping @Sendable ((any Error)?) -> Void) {
        state = Mutex(State(open: count))
        self.completion = completion
    }

    func finish(_ error: (any Error)?) {
        let outcome = state.withLock { state -> State? in
            state.open -= 1
            if state.failure == nil { state.failure = error }
            return state.open == 0 ? state : nil
        }
        if let outcome { completion(outcome.failure) }
    }
}
