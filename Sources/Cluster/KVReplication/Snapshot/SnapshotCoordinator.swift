package import KVBase
package import KVEnvironment
package import KVRaft
import KVStorage
package import KVTransport

/// Manages this node's incoming and outgoing snapshot transfers.
///
/// The data bypasses Raft. The leader's node checkpoints the group's tablets, sends the files over the bulk connection,
/// and tells its Raft core when they have arrived. A Raft message then makes the follower install them.
///
/// SENDABLE: touched on the home scheduler only.
package final class SnapshotCoordinator: @unchecked Sendable {
    /// A follower, identified by group and node.
    package struct Target: Hashable, Comparable, Sendable {
        package let group: GroupID
        package let node: NodeID

        package static func < (left: Target, right: Target) -> Bool {
            (left.group, left.node) < (right.group, right.node)
        }
    }

    private let host: GroupHost
    private let workers: any WorkerPool
    private let fileSystem: any FileSystem
    private var outgoing: [Target: SnapshotSender] = [:]
    /// If set, these settings override the settings with which the groups were opened.
    private var changedSettings: GroupSettings?
    /// The checkpoints being created, with their indexes.
    private var preparing: [Target: LogIndex] = [:]
    /// The stages of each outgoing transfer; they outlast a sender only while the next stage is due.
    private var stages: [Target: SnapshotStages] = [:]
    private let incoming: IncomingSnapshots
    private var groups: [GroupID: GroupReplica] = [:]
    private var lastTransfer: UInt64
    /// How many snapshots were installed here.
    package var installedCount: UInt64 { incoming.installedCount }
    /// How many snapshots from this node were installed by their receivers.
    package private(set) var sentCount: UInt64 = 0
    /// How many outgoing transfers were aborted or refused.
    package private(set) var failedCount: UInt64 = 0
    /// How often an outgoing transfer went into a further stage.
    package private(set) var extendedCount: UInt64 = 0
    package var sentBytes: UInt64 { outgoing.values.reduce(sentBefore) { $0 + $1.sentBytes } }
    private var sentBefore: UInt64 = 0
    /// How many bytes arrived from other nodes.
    package private(set) var receivedBytes: UInt64 = 0
    /// The number of bytes that did not have to be sent, because the receivers kept them from an earlier transfer.
    package private(set) var reusedBytes: UInt64 = 0
    /// The total size of the tables that were received but not installed.
    package var keptBytes: UInt64 { incoming.keptBytes }
    /// How many incoming and outgoing transfers are in progress.
    package var transferCount: Int { outgoing.count + preparing.count + incoming.count }

    /// How long the entries after an installed snapshot are kept, so that the receiver can catch up.
    private static let lingerNanoseconds: UInt64 = 30_000_000_000

    /// The retry state of each follower whose transfer failed; cleared when a transfer succeeds.
    private var retries: [Target: SnapshotRetries] = [:]
    /// The log entries retained for followers that have just installed a snapshot.
    ///
    /// `first` is the lowest index to keep, and `until` is the time at which the retention ends.
    private var lingering: [Target: (first: LogIndex, until: UInt64)] = [:]
    /// The followers to which this node keeps failing to deliver a snapshot, with the reasons.
    package var givenUp: [Target: String] { retries.filter(\.value.isAlarming).mapValues(\.reason) }
    /// For each group, a damaged table found while sending a snapshot.
    ///
    /// It is recorded only if no other replica can take over as leader.
    private var damages: [GroupID: String] = [:]
    /// Called when a follower is added to `givenUp`, or its reason changes.
    package var onGivenUp: ((Target, String) -> Void)?

    package init(host: GroupHost, workers: any WorkerPool, fileSystem: any FileSystem) {
        self.host = host
        self.fileSystem = fileSystem
        self.workers = workers
        incoming = IncomingSnapshots(host: host, workers: workers, fileSystem: fileSystem)
        lastTransfer = host.clock.wallMilliseconds
    }

    /// Registers a replica with the coordinator, so that the replica can receive snapshots.
    package func host(_ group: GroupReplica) {
        assert(host.home.isCurrentOrIdle)
        groups[group.id] = group
        incoming.host(group)
    }

    /// Ends all transfers of a group whose replica on this node is being deleted.
    package func forget(_ id: GroupID) {
        assert(host.home.isCurrentOrIdle)
        // Forget the replica first, so that it is not told about the transfers that end.
        groups[id] = nil
        for target in outgoing.keys.ordered() where target.group == id { end(target, succeeded: false) }
        incoming.forget(id)
        damages[id] = nil
        lingering = lingering.filter { $0.key.group != id }
        stages = stages.filter { $0.key.group != id }
    }

    /// Whether `name` is a temporary folder of a snapshot or backup, which may be deleted after a restart.
    ///
    /// The folder of received tables is treated as temporary only if the disk is full. Otherwise, it is kept so that
    /// the next snapshot can reuse the tables.
    package static func isUnderWay(_ name: String, isDiskFull: Bool) -> Bool {
        (isDiskFull || name != ReceivedSSTables.folderName)
            && ["incoming-", "outgoing-", "backup-"].contains { name.hasPrefix($0) }
    }

    // MARK: Sending

    /// Starts sending a snapshot to a follower, unless a transfer is in progress; returns whether it started.
    package func send(_ group: GroupReplica, _ request: SnapshotRequest) -> Bool {
        assert(host.home.isCurrentOrIdle)
        guard let node = group.node(of: request.replica) else { return false }
        let target = Target(group: group.id, node: node)
        let now = host.clock.monotonicNanoseconds
        if let retry = retries[target], now < retry.restsUntil {
            group.snapshotFailed(to: request.replica)
            return false
        }
        if let other = replicas[target], other != request.replica {
            // The node has a new replica now, so abort the transfer to the old one.
            end(target, succeeded: false)
        }
        guard preparing[target] == nil else {
            // A checkpoint is already being created for this node, but possibly for a replica that has since been
            // replaced. Report a failure, so that the Raft core requests the snapshot again.
            group.snapshotFailed(to: request.replica)
            return false
        }
        if let sender = outgoing[target], sender.isDelivered {
            // The data has arrived, but the follower may have missed the message to install it, so repeat that message
            // once. If that does not help, assume that the follower restarted, and resend the data.
            if sender.wasToldAgain {
                sender.beginAgain(now: host.clock.monotonicNanoseconds)
            } else {
                sender.wasToldAgain = true
                group.snapshotDelivered(to: request.replica, sender.manifest)
            }
            return false
        }
        guard outgoing[target] == nil else { return false }
        if stages[target]?.canContinue(group) != true {
            stages[target] = nil
        }
        guard stages[target] != nil || hasRoomToSend(group, to: request.replica) else {
            // Too many transfers are running. The Raft core requests the snapshot again after the next heartbeat.
            group.snapshotFailed(to: request.replica)
            return false
        }
        guard host.log.retainedBytes <= logBytesMax(for: target, group) else {
            note(.postponed(outgrown(host.log.retainedBytes)), target)
            group.snapshotFailed(to: request.replica)
            return false
        }
        preparing[target] = group.appliedIndex
        lastTransfer += 1
        let transfer = lastTransfer
        let continued = stages[target] ?? SnapshotStages(of: group)
        stages[target] = continued
        GroupCheckpoint.create(of: group, named: "outgoing-\(transfer)", following: continued.trails, on: workers) {
            [weak self] result in
            guard let self else { return }
            self.preparing[target] = nil
            guard self.groups[group.id] === group else { return }
            switch result {
            case .failure(let error):
                if self.stages[target]?.count == 0 { self.stages[target] = nil }
                self.note(Self.setback(error), target)
                group.snapshotFailed(to: request.replica)
            case .success(let checkpoint): self.begin(transfer, checkpoint, group, request.replica, target)
            }
        }
        return true
    }

    /// Adopts a new chunk size, rate for the standby and limit on retained log; they also apply to running transfers.
    package func follow(_ changed: GroupSettings) {
        assert(host.home.isCurrentOrIdle)
        changedSettings = changed
        for sender in outgoing.values { sender.chunkBytes = changed.snapshotChunkBytes }
    }

    /// The present value of `log.retained_max`.
    package func logBytesMax(of initial: GroupSettings) -> UInt64 { (changedSettings ?? initial).snapshotLogBytesMax }

    private func settings(of group: GroupReplica) -> GroupSettings { changedSettings ?? group.settings }

    private func hasRoomToSend(_ group: GroupReplica, to replica: ReplicaID) -> Bool {
        guard host.isPlacementOn, group.id != .controller else { return true }
        // Transfers to the standby never take the place of a repair.
        let isForStandby = StandbyPeers(of: group).contains(replica)
        let counts = { (target: Target) in isForStandby || !self.isStandby(target) }
        return TransferLimits(chunkBytes: settings(of: group).snapshotChunkBytes).admits(
            .outgoing,
            bytes: group.snapshotBytes,
            isForVoter: group.configuration.isVoter(replica),
            running: outgoing.filter { counts($0.key) }.map(\.value.totalBytes)
                + preparing.keys.filter(counts).compactMap { groups[$0.group]?.snapshotBytes }
        )
    }

    private func isStandby(_ target: Target) -> Bool { host.standbyNodes.contains(target.node) }

    /// Whether data is on its way to a replica in the main site.
    private var isRepairing: Bool { outgoing.contains { $0.value.isFlowing && !isStandby($0.key) } }

    /// The size of the log above which it no longer keeps entries for a transfer.
    ///
    /// All groups share the log. During a repair, a transfer to the standby lets go early, so that the entries that it
    /// retains do not cost the repair a stage too.
    private func logBytesMax(for target: Target, _ group: GroupReplica) -> UInt64 {
        let (usual, most) = (settings(of: group).retainedLogBytes, settings(of: group).snapshotLogBytesMax)
        return isStandby(target) && isRepairing ? min(most, usual / 2 + most / 2) : most
    }

    /// Gives a transfer to the standby its share of the rate, and lifts the limit if its node has left the standby.
    private func pace(_ sender: SnapshotSender, to target: Target, now: UInt64) {
        guard isStandby(target), let group = groups[target.group] else {
            sender.pace = nil
            return
        }
        let rate = StandbyPace.share(
            of: settings(of: group).standbyBytesPerSecond,
            among: outgoing.count { $0.value.isFlowing && isStandby($0.key) },
            isRepairing: isRepairing
        )
        sender.pace = sender.pace ?? StandbyPace(now: now)
        sender.pace?.refill(bytesPerSecond: rate, now: now)
    }

    /// Classifies a failure to create a snapshot.
    private static func setback(_ error: any Error) -> SnapshotRetries.Setback {
        switch error {
        // These errors are temporary: they go away once the group has applied more entries or flushed a memtable.
        case is SnapshotReceiver.Refusal, StorageError.memtablesFull, StorageError.closed:
            .postponed("the snapshot cannot be created: \(error)")
        default: .refused("the snapshot cannot be created: \(error)")
        }
    }

    private func outgrown(_ bytes: UInt64) -> String {
        "the log has \(bytes) bytes, which is past log.retained_max: \(remedy)"
    }

    private var outrunText: String {
        "the log outgrew log.retained_max, and the snapshot could not catch up with the writes: \(remedy)"
    }

    private var remedy: String {
        let standby = host.standbyNodes.isEmpty ? "" : " and peer.standby_bytes_per_second"
        return "raise that limit or peer.bulk_bytes_per_second\(standby), or lower the load"
    }

    private func begin(
        _ transfer: UInt64,
        _ checkpoint: GroupCheckpoint,
        _ group: GroupReplica,
        _ replica: ReplicaID,
        _ target: Target
    ) {
        let manifest = checkpoint.manifest
        let sender = SnapshotSender(
            group: group.id,
            transfer: transfer,
            target: target.node,
            manifest: manifest,
            folder: checkpoint.folder,
            chunkBytes: settings(of: group).snapshotChunkBytes,
            fileSystem: fileSystem,
            workers: workers,
            home: host.home,
            now: host.clock.monotonicNanoseconds,
            send: { [host] chunk in host.outbox.sendNow(.snapshotChunk(chunk), to: target.node) },
            delivered: { [weak self] in self?.finishStage(target, group, replica) },
            failed: { [weak self] error in
                self?.end(target, succeeded: false)
                guard case StorageError.corruption = error else { return }
                self?.judge("a table needed for a snapshot is damaged: \(error)", group, target)
            }
        )
        outgoing[target] = sender
        replicas[target] = replica
        retries[target]?.begin()
        pace(sender, to: target, now: sender.began)
        sender.begin()
        sender.sendMore()
    }

    private var replicas: [Target: ReplicaID] = [:]

    /// Has the snapshot installed once all its files have arrived, unless the log has moved on too far.
    private func finishStage(_ target: Target, _ group: GroupReplica, _ replica: ReplicaID) {
        guard let sender = outgoing[target] else { return }
        let (usual, most) = (settings(of: group).retainedLogBytes, logBytesMax(for: target, group))
        if stages[target]?.canContinue(group) != true { stages[target] = nil }
        let hasLog = group.core.firstIndex <= sender.manifest.index + 1
        let next = stages[target]?.arrived(
            sentBytes: sender.totalBytes - sender.heldBytes,
            hasLog: hasLog,
            isLogLong: !sender.retainsLog || host.log.retainedBytes > usual / 2 + most / 2,
            in: group
        )
        switch next ?? (hasLog ? .install : .giveUp) {
        case .install:
            (sender.retainsLog, stages[target]) = (true, nil)
            group.snapshotDelivered(to: replica, sender.manifest)
        case .anotherStage:
            extendedCount += 1
            stop(target)
            // The Raft core requests the snapshot again after the next heartbeat.
            group.snapshotFailed(to: replica)
        case .giveUp: giveUp(sender, to: target, group)
        }
    }

    private func giveUp(_ sender: SnapshotSender, to target: Target, _ group: GroupReplica) {
        let left =
            sender.totalBytes - min(sender.arrivedBytes, sender.totalBytes) + (stages[target]?.addedBytes(group) ?? 0)
        note(.outgrown(bytesLeft: left, outrunText), target)
        end(target, succeeded: false)
    }

    private func stop(_ target: Target) {
        guard let sender = outgoing.removeValue(forKey: target) else { return }
        replicas[target] = nil
        sentBefore += sender.sentBytes
        sender.end()
        workers.discard(sender.folder, on: fileSystem)
    }

    private func end(_ target: Target, succeeded: Bool) {
        guard let sender = outgoing[target] else { return }
        let replica = replicas[target]
        stop(target)
        // A receiver that was busy with another transfer still has the earlier stages.
        if sender.wasAnswered || stages[target]?.count == 0 { stages[target] = nil }
        if succeeded {
            sentCount += 1
            let until = host.clock.monotonicNanoseconds + Self.lingerNanoseconds
            lingering[target] = (sender.manifest.index + 1, until)
            retries[target] = nil
            // All tables were read successfully.
            damages[target.group] = nil
        } else if sender.wasAnswered || !host.isPlacementOn {
            // If the cluster uses placement, an unanswered transfer is not counted as failed, because the receiver may
            // just have been busy.
            failedCount += 1
        }
        if !succeeded, let replica { groups[target.group]?.snapshotFailed(to: replica) }
    }

    /// Handles a damaged table on the leader.
    ///
    /// If another replica can lead, this replica is quarantined. Otherwise it keeps serving its intact data, and
    /// retries the transfer later.
    private func judge(_ damage: String, _ group: GroupReplica, _ target: Target) {
        guard group.isLeader, !group.hasHeir(besides: target.node) else { return group.quarantine(damage) }
        damages[group.id] = damage
        note(.damaged(damage), target)
    }

    /// Handles a receiver's progress report.
    package func receive(_ progress: SnapshotProgress, from node: NodeID) {
        assert(host.home.isCurrentOrIdle)
        let target = Target(group: progress.group, node: node)
        guard let sender = outgoing[target], sender.transfer == progress.transfer else { return }
        sender.wasAnswered = true
        switch progress.state {
        case .receiving:
            let before = sender.heldBytes
            let now = host.clock.monotonicNanoseconds
            sender.progressed(chunks: progress.chunks, held: progress.heldFiles, now: now)
            if sender.heldBytes > before { reusedBytes += sender.heldBytes - before }
        case .installed: end(target, succeeded: true)
        case .refused:
            let isSaid = !progress.reason.isEmpty
            note(
                .refused(
                    isSaid ? progress.reason : "the receiver cannot install the snapshot; see its log for the reason"
                ),
                target
            )
            end(target, succeeded: false)
        }
    }

    private func note(_ setback: SnapshotRetries.Setback, _ target: Target) {
        var retry = retries[target] ?? SnapshotRetries()
        let isToBeHeard = retry.note(setback, now: host.clock.monotonicNanoseconds)
        retries[target] = retry
        if isToBeHeard { onGivenUp?(target, retry.reason) }
    }

    /// Whether this node still leads the group, and the follower is still a member.
    private func isOwed(_ target: Target) -> Bool {
        guard let group = groups[target.group], group.isLeader else { return false }
        return group.configuration.replicas.contains { group.node(of: $0) == target.node }
    }

    private func isOver(_ retry: (key: Target, value: SnapshotRetries), _ now: UInt64) -> Bool {
        outgoing[retry.key] == nil && preparing[retry.key] == nil && retry.value.isForgotten(now: now)
    }

    // MARK: Receiving

    package func receive(_ chunk: SnapshotChunk, from node: NodeID) {
        assert(host.home.isCurrentOrIdle)
        receivedBytes += UInt64(chunk.bytes.count)
        guard let group = groups[chunk.group] else { return }
        incoming.receive(chunk, from: node, chunkBytes: settings(of: group).snapshotChunkBytes)
    }

    /// Installs a received snapshot at the core's request.
    package func install(_ group: GroupReplica, _ offer: SnapshotOffer) { incoming.install(group, offer) }

    // MARK: Status

    package struct Delivery: Sendable {
        package let target: Target
        /// The snapshot's size; 0 until it is created.
        package var totalBytes: UInt64 = 0
        /// The bytes that the follower has so far.
        package var arrivedBytes: UInt64 = 0
        /// The bytes that the follower already had from earlier transfers.
        package var heldBytes: UInt64 = 0
        /// The average rate since the transfer began.
        package var bytesPerSecond: UInt64 = 0
        /// Why nothing is being sent; empty if there is no problem.
        package var problem = ""
    }

    /// All running and failing outgoing snapshots, ordered by follower.
    package var deliveries: [Delivery] {
        let now = host.clock.monotonicNanoseconds
        let targets = Set(outgoing.keys).union(preparing.keys).union(retries.keys)
        return targets.ordered().map { target in
            var delivery = Delivery(target: target)
            if let sender = outgoing[target] {
                delivery.totalBytes = sender.totalBytes
                delivery.arrivedBytes = sender.arrivedBytes
                delivery.heldBytes = sender.heldBytes
                let milliseconds = max(1, (now - min(now, sender.began)) / 1_000_000)
                delivery.bytesPerSecond = (sender.arrivedBytes - sender.heldBytes) * 1_000 / milliseconds
            } else if preparing[target] == nil {
                delivery.problem = retries[target]?.reason ?? ""
            }
            return delivery
        }
    }

    // MARK: Time

    /// Aborts stalled transfers, and resumes those that waited for room in the transport.
    package func tick(now: UInt64) {
        assert(host.home.isCurrentOrIdle)
        for target in outgoing.keys.ordered() {
            guard let sender = outgoing[target] else { continue }
            let isLeader = groups[target.group]?.isLeader == true
            let isCancelled = host.isPlacementOn && !isOwed(target)
            if !isLeader || isCancelled || now > sender.lastHeard + TransferLimits.patienceNanoseconds {
                end(target, succeeded: false)
            } else if let group = groups[target.group] {
                if host.log.retainedBytes > logBytesMax(for: target, group) { sender.retainsLog = false }
                guard sender.retainsLog || stages[target] != nil else {
                    giveUp(sender, to: target, group)
                    continue
                }
                pace(sender, to: target, now: now)
                sender.tick(now: now)
            }
        }
        if !stages.isEmpty { stages = stages.filter { isWorthKeeping($0.value, for: $0.key, now: now) } }
        if !lingering.isEmpty { lingering = lingering.filter { $0.value.until > now } }
        if !retries.isEmpty { retries = retries.filter { isOwed($0.key) && !isOver($0, now) } }
        for group in damages.keys.ordered() {
            guard let damage = damages[group], let replica = groups[group] else { continue }
            if replica.isLeader, !replica.hasHeir() { continue }
            damages[group] = nil
            replica.quarantine(damage)
        }
        incoming.tick(now: now)
    }

    private func isWorthKeeping(_ stages: SnapshotStages, for target: Target, now: UInt64) -> Bool {
        guard let group = groups[target.group], stages.canContinue(group)
        else { return false }
        return outgoing[target] != nil || preparing[target] != nil
            || isOwed(target) && !stages.hasWaitedTooLong(now: now)
    }

    /// The lowest log index that any receiver of the group's snapshots will need.
    ///
    /// Nil if there is no receiver, or if the log already exceeds `snapshotLogBytesMax`.
    package func retainFrom(_ group: GroupID) -> LogIndex? {
        assert(host.home.isCurrentOrIdle)
        let sending = outgoing.filter { $0.key.group == group && $0.value.retainsLog }.values.map {
            $0.manifest.index + 1
        }
        guard let group = groups[group], host.log.retainedBytes <= settings(of: group).snapshotLogBytesMax else {
            return nil
        }
        let beingPrepared = preparing.filter { $0.key.group == group.id }.values.map { $0 + 1 }
        return (sending + beingPrepared + lingering.filter { $0.key.group == group.id }.values.map(\.first)).min()
    }
}
