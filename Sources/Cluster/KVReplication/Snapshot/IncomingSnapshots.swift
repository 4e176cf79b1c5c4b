import KVBase
import KVEnvironment
import KVRaft
import KVStorage
import KVTransport

/// Manages the snapshots that this node receives, and the tables that unfinished transfers have left.
///
/// SENDABLE: touched on the home scheduler only.
final class IncomingSnapshots: @unchecked Sendable {
    private let host: GroupHost
    private let workers: any WorkerPool
    private let fileSystem: any FileSystem
    private var groups: [GroupID: GroupReplica] = [:]
    private var receivers: [GroupID: SnapshotReceiver] = [:]
    /// For each group, the SSTables left over from snapshots that this node received but did not install.
    private var leftTables: [GroupID: LeftSSTables] = [:]
    /// Makes the names of the folders that are being removed unique.
    private var removalCount: UInt64
    private(set) var installedCount: UInt64 = 0

    init(host: GroupHost, workers: any WorkerPool, fileSystem: any FileSystem) {
        (self.host, self.workers, self.fileSystem) = (host, workers, fileSystem)
        removalCount = host.clock.wallMilliseconds
    }

    var count: Int { receivers.count }

    /// The total size of the tables that were received but not installed.
    var keptBytes: UInt64 {
        receivers.values.reduce(leftTables.values.reduce(0) { $0 + $1.bytes }) { $0 + $1.tableBytes }
    }

    func host(_ group: GroupReplica) {
        assert(host.home.isCurrentOrIdle)
        groups[group.id] = group
        // A read error is ignored here, and surfaces when a snapshot arrives.
        if let bytes = try? tables(of: group).bytes(), bytes > 0 { leave(bytes, of: group) }
    }

    func forget(_ id: GroupID) { (groups[id], receivers[id], leftTables[id]) = (nil, nil, nil) }

    func receive(_ chunk: SnapshotChunk, from node: NodeID, chunkBytes: Int) {
        assert(host.home.isCurrentOrIdle)
        guard let group = groups[chunk.group] else { return }
        let now = host.clock.monotonicNanoseconds
        if let known = receivers[chunk.group], known.transfer == chunk.transfer, known.sender == node {
            known.receive(chunk, now: now)
            return
        }
        // Only a manifest starts a transfer; leftover chunks of an older transfer are dropped.
        guard chunk.file == SnapshotManifest.fileName else {
            // This node restarted or aborted the transfer, so tell the sender to start over.
            let nothing = SnapshotProgress(group: chunk.group, transfer: chunk.transfer, state: .receiving, chunks: 0)
            return host.report(nothing, to: node)
        }
        // Only the current leader may replace a running transfer. Otherwise a deposed leader could keep interrupting
        // the new leader's transfer.
        if receivers[chunk.group] != nil, let leader = group.leaderNode, leader != node { return }
        // If too many transfers are running, ignore the manifest. The sender will repeat it.
        let bytes = chunk.announcedBytes
        guard hasRoom(for: bytes, of: group, chunkBytes: chunkBytes, now: now) else { return }
        let receiver = SnapshotReceiver(
            group: chunk.group,
            transfer: chunk.transfer,
            sender: node,
            folder: group.store.path("incoming-\(chunk.transfer)"),
            tables: tables(of: group),
            fileSystem: fileSystem,
            workers: workers,
            home: host.home,
            now: now,
            report: { [host] in host.report($0, to: node) }
        )
        receiver.announcedBytes = bytes
        if let old = receivers[chunk.group] {
            if old.isComplete { receiver.succeed(old) } else { discard(old.folder) }
        }
        leftTables[chunk.group] = nil
        receivers[chunk.group] = receiver
        receiver.receive(chunk, now: now)
    }

    private func hasRoom(for bytes: UInt64, of group: GroupReplica, chunkBytes: Int, now: UInt64) -> Bool {
        guard host.isPlacementOn, group.id != .controller else { return true }
        let others = receivers.values.filter {
            $0.group != group.id && !$0.isComplete && !$0.isRefused
                && now < $0.lastHeard + TransferLimits.silenceNanoseconds
        }
        return TransferLimits(chunkBytes: chunkBytes).admits(
            .incoming,
            bytes: bytes,
            isForVoter: group.configuration.isVoter(group.replica),
            running: others.map(\.announcedBytes)
        )
    }

    private func tables(of group: GroupReplica) -> ReceivedSSTables {
        ReceivedSSTables(fileSystem, ofGroupIn: group.store.directory, lease: group.store.lease)
    }

    /// Keeps the received tables, so that the next transfer can reuse them.
    private func leave(_ bytes: UInt64, of group: GroupReplica) {
        let now = host.clock.monotonicNanoseconds
        leftTables[group.id] = LeftSSTables(bytes: bytes, lastIndex: group.lastIndex, since: now)
    }

    private func removeTables(of group: GroupReplica) {
        leftTables[group.id] = nil
        removalCount += 1
        let (tables, strays) = (tables(of: group), group.store.path("incoming-old-\(removalCount)"))
        // Any leftovers are removed with the next snapshot, or when the group is opened.
        workers.submit { try? tables.removeAll(strays: strays) }
    }

    /// Removes tables that no snapshot will need.
    private func removeLeftTables(now: UInt64) {
        for (id, left) in leftTables {
            guard let group = groups[id] else { continue }
            let areUseful = left.areUseful(
                appliedIndex: group.appliedIndex,
                isDiskFull: host.log.isDiskFull || group.tablets.contains(where: \.tablet.isDiskFull),
                now: now
            )
            if !areUseful { removeTables(of: group) }
        }
    }

    private func discard(_ folder: String) { workers.discard(folder, on: fileSystem) }

    /// Installs a received snapshot at the core's request.
    func install(_ group: GroupReplica, _ offer: SnapshotOffer) {
        assert(host.home.isCurrentOrIdle)
        guard let receiver = receivers[group.id], receiver.isComplete, let manifest = receiver.manifest,
            manifest.index == offer.index, manifest.term == offer.term
        else {
            group.snapshotRefused()
            return
        }
        receivers[group.id] = nil
        let installation = SnapshotInstallation(group: group, manifest: manifest) { [weak self] isInstalled in
            guard let self, self.groups[group.id] === group else { return }
            if isInstalled { self.installedCount += 1 }
            if isInstalled { self.removeTables(of: group) } else { self.leave(receiver.tableBytes, of: group) }
            let state: SnapshotProgress.State = isInstalled ? .installed : .refused
            let progress = SnapshotProgress(
                group: group.id,
                transfer: receiver.transfer,
                state: state,
                chunks: receiver.chunks
            )
            self.discard(receiver.folder)
            self.host.report(progress, to: receiver.sender)
        }
        installation.begin(from: receiver.folder, on: workers)
    }

    /// Ends the transfers whose senders are silent.
    func tick(now: UInt64) {
        assert(host.home.isCurrentOrIdle)
        // Fully received snapshots time out too, because the sender may abandon a snapshot without notice.
        for (group, receiver) in receivers where now > receiver.lastHeard + TransferLimits.patienceNanoseconds {
            receivers[group] = nil
            discard(receiver.folder)
            if let replica = groups[group] { leave(receiver.tableBytes, of: replica) }
        }
        removeLeftTables(now: now)
    }
}

extension GroupHost {
    fileprivate func report(_ progress: SnapshotProgress, to node: NodeID) {
        outbox.add(.snapshotProgress(progress), to: node)
        turnEnd.ask()
    }
}

extension WorkerPool {
    /// Removes a snapshot's folder in the background; any leftovers are removed when the group is opened.
    func discard(_ folder: String, on fileSystem: any FileSystem) { submit { try? fileSystem.removeTree(folder) } }
}
