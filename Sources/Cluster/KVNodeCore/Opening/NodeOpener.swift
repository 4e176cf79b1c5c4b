import KVBase
import KVController
import KVEnvironment
import KVLog
import KVRaft
import KVReplication
import KVRequests
import KVShard
import KVStorage
package import Logging

/// Opens a data directory from the bottom up: lock, identity, group manifests, log, tablets, Raft cores.
package struct NodeOpener {
    let settings: NodeSettings
    let environment: NodeEnvironment
    let log: Logger

    package init(settings: NodeSettings, environment: NodeEnvironment, log: Logger) {
        (self.settings, self.environment, self.log) = (settings, environment, log)
    }

    var fileSystem: any FileSystem { environment.fileSystem }

    @export(interface)
    package func open() throws -> NodeParts {
        let directory = settings.dataDirectory
        try fileSystem.createDurableDirectory(directory)
        var locks = [try takeLock(directory)]
        do {
            // Lock a separate log directory too, so that a tool that opens only that directory can tell that a node is
            // using it.
            if let separate = settings.logDirectory, separate != directory {
                try fileSystem.createDurableDirectory(separate)
                locks.append(try takeLock(separate))
            }
            return try open(directory, locks)
        } catch {
            for lock in locks { lock.release() }
            throw error
        }
    }

    private func open(_ directory: String, _ locks: [any FileLock]) throws -> NodeParts {
        let marker = directory + "/" + IdentityStore.restoringName
        if fileSystem.exists(marker), !fileSystem.exists(directory + "/node.yaml") {
            throw NodeError(
                "data directory \(directory) is being restored from a backup and is incomplete (\(marker) exists). Wait for 'kvctl snapshot"
                    + " restore' to finish. If it was interrupted, run the same command again"
            )
        }
        let reserve = try openReserve(directory)
        try DataDirectory.correctIdentity(settings, fileSystem, log)
        let identity = try IdentityStore.open(
            directory,
            cluster: settings.join?.cluster ?? settings.clusterID,
            node: settings.node,
            name: settings.clusterName,
            isJoined: settings.join != nil,
            fileSystem: fileSystem,
            workers: environment.errands,
            home: environment.home,
            randomness: environment.randomness
        )
        try check(identity.identity)
        let recovery = try readRecovery(identity.identity)
        try DataDirectory.removeOpenSnapshots(in: directory, fileSystem)
        var stores: [GroupID: GroupStore] = [:]
        try fileSystem.createDirectory(directory + "/groups")
        try fileSystem.synchronizeDirectory(directory)
        let found = try findGroups(identity.identity)
        let ids = found.live.ordered()
        try removeUnfinishedSnapshots(directory, ids)
        for id in ids { stores[id] = try openStore(id, identity.identity) }
        let (nodeLog, recovered) = try openLog(identity.identity, stores, reserve)
        if let lost = recovered.groups.keys.ordered().first(where: { stores[$0] == nil && !found.gone.contains($0) }) {
            throw NodeError(
                "\(directory)/groups/\(lost)/MANIFEST is missing although the log has records of group \(lost): the data directory is incomplete."
                    + " Restore it, or move the directory away and replace the node"
            )
        }
        let outbox = Outbox()
        let host = GroupHost(
            fileSystem: fileSystem,
            diskActivity: environment.diskActivity,
            home: environment.home,
            readers: environment.readers,
            scanners: environment.scanners,
            sweepers: environment.sweepers,
            clock: environment.clock,
            randomness: environment.randomness,
            log: nodeLog,
            outbox: outbox,
            turnEnd: TurnEnd(environment.home),
            answerLimits: settings.group.answerLimits
        )
        host.replyBudget = settings.replyBytesMax.map { ReplyBudget(bytesMax: $0) }
        let shared = SharedResources(
            blockCacheBytes: settings.blockCacheBytes,
            tablesOpenMax: settings.tablet.tablesOpenMax,
            indexBytesMax: settings.indexBytes,
            accessBytesMax: settings.accessBytes,
            memtableBytesMax: min(settings.tablet.memoryBudgetBytes, Int(clamping: reserve.rules.memtableBytesMax)),
            reserve: reserve,
            hasSpareDescriptors: environment.hasSpareDescriptors
        )
        let reporter = FlushReporter(environment.home)
        var groups: [OpenedGroup] = []
        var controller: ControllerStateMachine?
        for id in ids {
            guard let store = stores[id] else { continue }
            let home = TabletHome(group: id, lease: store.lease, shared: shared, reporter: reporter)
            let tablets = try store.state.tablets.ordered { $0.shard < $1.shard }.map { name in
                HostedTablet(
                    name: name,
                    tablet: try openOrCreate(
                        store.path(name.directory),
                        name,
                        hasWholeLog: store.state.truncatedIndex == 0,
                        home
                    )
                )
            }
            let machine: any GroupStateMachine
            if id == .controller {
                guard let hosted = tablets.first else {
                    throw NodeError("group 0 has no tablet; its manifest is damaged")
                }
                let made: ControllerStateMachine
                do {
                    made = try ControllerStateMachine(
                        hosted,
                        supportedLevel: settings.featureLevel,
                        plantedBugs: settings.plantedBugs
                    )
                } catch let error as ApplyError {
                    throw NodeError("data directory \(directory): \(error)")
                }
                controller = made
                machine = made
            } else {
                machine = makeMachine(tablets)
            }
            groups.append(try openGroup(id, store, machine, tabletOpener(home), nodeLog, recovered.groups[id]))
        }
        guard let controller else { throw NodeError("group 0 is missing") }
        if stores[GroupID(1)] == nil, !identity.identity.isJoined, controller.state.placement == nil {
            throw missingManifest(of: GroupID(1))
        }
        noteList(controller.state)
        if controller.state.shardMap == nil, let tablets = stores[GroupID(1)]?.state.tablets {
            try checkShardCount(of: tablets)
        }
        return NodeParts(
            locks: locks,
            identityStore: identity,
            host: host,
            controller: controller,
            initialShardMap: try ShardMap(
                shardCount: settings.join?.shardCount ?? settings.shardCount,
                group: GroupID(1)
            ),
            groups: groups,
            leftovers: found.gone.union(found.empty),
            recovery: recovery,
            shared: shared,
            recovered: recovered,
            reporter: reporter
        )
    }

    /// Warns if the `cluster.nodes` setting differs from the current members, because the setting is ignored once the
    /// cluster exists.
    ///
    /// There is no warning if the setting lists only this node, which is allowed for a node that joined later.
    private func noteList(_ state: ControllerState) {
        let listed = Dictionary(settings.members.map { ($0.id, $0.peerAddress) }) { one, _ in one }
        let members = state.nodes.mapValues { $0.addresses["peer"] ?? "" }
        guard state.cluster != nil, settings.join == nil, listed != members, Set(listed.keys) != [settings.node]
        else { return }
        func text(_ nodes: [NodeID: String]) -> String {
            nodes.ordered { $0.key < $1.key }.map { "\($0.key) \($0.value)" }.joined(separator: ", ")
        }
        log.warning(
            "cluster.nodes differs from the current membership and is ignored",
            metadata: ["cluster.nodes": "\(text(listed))", "members": "\(text(members))"]
        )
    }

    /// Throws if the configured shard count differs from the number of shards in the data directory.
    ///
    /// A restored directory needs this check, because its group 0 has no shard map yet.
    private func checkShardCount(of tablets: [GroupManifestState.TabletName]) throws(NodeError) {
        // Skip the check once a shard has been split or moved. A replica may apply a split before this node has group
        // 0's shard map.
        guard tablets.allSatisfy({ $0.epoch == Epoch(1) }) else { return }
        let held = tablets.count
        guard held > 0, settings.join == nil, held != settings.shardCount else { return }
        throw NodeError(
            "data directory \(settings.dataDirectory) has \(held) shards, but the configuration says \(settings.shardCount). Set"
                + " cluster.shards: \(held) to match the restored backup"
        )
    }

    private func takeLock(_ directory: String) throws -> any FileLock {
        do {
            return try fileSystem.lock(directory + "/LOCK")
        } catch  where error.reason == .locked {
            throw IdentityStore.Failure.inUse(directory: directory)
        }
    }

    /// Throws if the node that owns this data directory is not allowed to start.
    private func check(_ identity: NodeIdentity) throws {
        if identity.isRemoved {
            throw NodeError(
                "node \(identity.node) was removed from cluster \(identity.cluster): its data directory can no longer be used."
                    + " To bring the host back as a new member, move \(settings.dataDirectory) away, run 'kvctl member add', and start"
                    + " it with --join"
            )
        }
        if identity.isJoined, !identity.isFormed, settings.join == nil {
            throw NodeError(
                "node \(identity.node) has not finished joining cluster \(identity.cluster): start it with --join HOST:PORT of a member"
            )
        }
    }

    private func readRecovery(_ identity: NodeIdentity) throws -> RecoveryRecord {
        guard fileSystem.exists(settings.recoveryPath) else { return RecoveryRecord(cluster: identity.cluster) }
        let bytes = try fileSystem.readAll(settings.recoveryPath)
        do {
            return try RecoveryRecord(decoding: bytes).resumed(in: identity.cluster)
        } catch {
            throw NodeError(
                "\(settings.recoveryPath) is damaged (\(error)), so this node cannot tell how far its recovery has got. Run"
                    + " 'kvctl cluster recover' without this node. If it has the only copy of a group, delete the file first"
            )
        }
    }

    /// Opens the disk reserve.
    ///
    /// If the disk is full, this releases enough reserved space for the node to start.
    private func openReserve(_ directory: String) throws(FileError) -> DiskReserve {
        // Earlier versions kept the reserve in this single file.
        let former = directory + "/room"
        if fileSystem.exists(former) { try fileSystem.remove(former) }
        let reserve = try DiskReserve(fileSystem, directory: directory + "/reserve")
        // Keep deleting reserve files until enough space is free. Deleting a file frees no space if a snapshot still
        // has a hard link to that file.
        let needed = reserve.rules.leastBytes / 2
        while reserve.lend(needed), try fileSystem.freeSpace(directory) < needed {}
        // If the disk is still nearly full, free the unused space in the log's files. This can be necessary if an
        // earlier release or another program has used up the reserve.
        if try fileSystem.freeSpace(directory) < reserve.rules.leastBytes / 4 {
            try LogSlack.trim(fileSystem, directory: settings.logDirectory ?? directory + "/log")
        }
        return reserve
    }

    private func openLog(
        _ identity: NodeIdentity,
        _ stores: [GroupID: GroupStore],
        _ reserve: DiskReserve
    ) throws -> (NodeLog, RecoveredLog) {
        var options = NodeLogOptions()
        options.bytesToLeave = { reserve.rules.bytesToLeave }
        options.keepsFile = { reserve.keep($0) }
        options.segmentBytes = settings.logSegmentBytes
        options.retainedBytes = settings.group.retainedLogBytes
        options.retainedEntries = settings.group.retainedLogEntries
        options.retainedNanoseconds = settings.group.retainedLogNanoseconds
        options.queueBytesMax = settings.group.uncommittedBytesMax * 2
        options.clock = environment.clock
        options.plantedBugs = settings.plantedBugs
        var bytes: [UInt8] = []
        bytes.append(littleEndian: identity.logCluster.high)
        bytes.append(littleEndian: identity.logCluster.low)
        bytes.append(littleEndian: identity.node.rawValue)
        bytes.append(littleEndian: identity.incarnation.rawValue)
        let truncations = stores.mapValues { store in
            ManifestTruncation(
                TruncationPoint(index: store.state.truncatedIndex, term: store.state.truncatedTerm),
                isInstalled: store.state.installedIndex == store.state.truncatedIndex
            )
        }
        return try NodeLog.open(
            environment.unwatchedFileSystem,
            directory: settings.logDirectory ?? settings.dataDirectory + "/log",
            identity: bytes,
            home: environment.home,
            thread: environment.logThread,
            pool: environment.errands,
            options: options,
            truncations: truncations
        )
    }
}
