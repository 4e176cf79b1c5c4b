import KVBase
import KVEnvironment
import KVRaft
import KVStorage

/// Replaces a replica's tablets with those of a received snapshot.
///
/// 1. The received tablets get new names next to the current ones, and are opened.
/// 2. One synced edit of the manifest switches to them and moves the truncation point to the snapshot's index.
/// 3. The core and the state machine resume from that index, and the old tablets are removed.
///
/// A crash before step 2 leaves the old state. A later crash leaves the new state; opening discards the outdated log.
struct SnapshotInstallation: Sendable {
    let group: GroupReplica
    let manifest: SnapshotManifest
    /// Runs on the home scheduler, with whether the snapshot was installed.
    let completion: @Sendable (Bool) -> Void

    func begin(from folder: String, on workers: any WorkerPool) {
        guard group.stopReason == nil, !group.pipeline.isInstalling else { return completion(false) }
        // Refuse while a shard is being adopted: its new tablet and the snapshot's first tablet would get the same
        // number.
        guard logAllows, !group.handover.isLinking else { return refuse() }
        group.pipeline.beginInstalling()
        let first = group.store.state.nextNumber
        let names = manifest.parts.enumerated().map { offset, part in
            GroupManifestState.TabletName(shard: part.shard, epoch: part.epoch, number: first + UInt64(offset))
        }
        let (fileSystem, openTablet, directory) = (group.host.fileSystem, group.openTablet, group.store.directory)
        workers.submit {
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
            if case .failure = outcome { group.remove(opened) }
            group.host.home.execute {
                guard case .success(let tablets) = outcome else { return abandon([]) }
                guard let gate = group.host.discardGate else { return commit(tablets) }
                gate.prepareForSnapshot(of: group, dropping: group.tablets(droppedBy: tablets)) {
                    $0 ? commit(tablets) : abandon(tablets)
                }
            }
        }
    }

    /// Whether the log contains the snapshot's last entry.
    ///
    /// If so, the entries after it must be kept, because they were acknowledged.
    private var keepsLog: Bool { group.core.term(at: manifest.index) == manifest.term }

    /// Whether the log permits installing the snapshot now.
    ///
    /// A log that will be kept must first be durable through the snapshot's index.
    private var logAllows: Bool { !keepsLog || manifest.index <= group.core.durableIndex }

    private func refuse() {
        group.snapshotRefused()
        completion(false)
    }

    private func abandon(_ tablets: [HostedTablet]) {
        group.remove(tablets)
        group.pipeline.endInstalling()
        refuse()
    }

    private func commit(_ tablets: [HostedTablet]) {
        guard group.stopReason == nil,
            let received = try? GroupMembership(decoding: manifest.membership),  // refused like any other damage
            logAllows
        else { return abandon(tablets) }
        let keepsLog = keepsLog
        // A sender that runs an older release gives no logged time. This replica's own logged time is still valid then.
        let loggedTime = max(manifest.loggedTime, group.machine.loggedTime)
        group.store.change { state in
            state.tablets = tablets.map(\.name)
            state.nextNumber = max(state.nextNumber, (tablets.map(\.name.number).max() ?? 0) + 1)
            state.truncatedIndex = manifest.index
            state.truncatedTerm = manifest.term
            (state.loggedTime, state.termStarts) = (loggedTime, manifest.termStarts)
            state.installedIndex = manifest.index
            state.membership = manifest.membership
            state.membershipIndex = manifest.index
            for tablet in tablets {
                state.highestEpoch[tablet.shard] = max(state.highestEpoch[tablet.shard] ?? tablet.epoch, tablet.epoch)
            }
        } completion: { error in
            guard error == nil, group.stopReason == nil else {
                group.stop("its manifest cannot be written: \(error.map { "\($0)" } ?? "the group stopped")")
                return completion(false)
            }
            let truncation = TruncationPoint(index: manifest.index, term: manifest.term)
            group.retention.manifestRecorded(truncation)
            let finish: @Sendable () -> Void = {
                resume(with: tablets, received)
                completion(true)
            }
            if keepsLog { finish() } else { group.host.log.reset(group.id, to: truncation, completion: finish) }
        }
    }

    private func resume(with tablets: [HostedTablet], _ received: GroupMembership) {
        group.pipeline.endInstalling()
        guard group.stopReason == nil else { return }
        let old = group.tablets
        do {
            try group.machine.replace(tablets)
        } catch {
            return group.stop("the installed snapshot cannot be read: \(error)")
        }
        group.machine.advanceTime(to: group.store.state.loggedTime)
        (group.membership, group.termStarts) = (received, manifest.termStarts)
        group.pipeline.discardEntries()
        group.failApplying("this node installed a snapshot and cannot tell the result")
        group.loggedWrites.failAll()
        group.core.snapshotInstalled()
        group.health.reset()
        group.handover.snapshotInstalled()
        group.endQuarantine()
        group.reportHistory()
        group.retire(old)
        group.askForTurn()
    }
}
