package import KVBase
import KVEnvironment
import KVRaft
package import KVReplication
import KVTransport

// Finds, opens and creates the groups' directories and manifests.

extension NodeOpener {
    struct FoundGroups {
        /// The groups to open, including any initial groups that a new node has yet to create.
        var live: Set<GroupID> = [.controller]
        var gone: Set<GroupID> = []
        var empty: Set<GroupID> = []
    }

    /// Lists the groups on disk; for a new node, also includes the initial groups that it must create.
    func findGroups(_ identity: NodeIdentity) throws(FileError) -> FoundGroups {
        var found = FoundGroups()
        if !identity.isFormed { found.live.formUnion(settings.join.map { Array($0.replicas.keys) } ?? [GroupID(1)]) }
        for number in try fileSystem.list(settings.dataDirectory + "/groups").compactMap({ UInt32($0) }) {
            let id = GroupID(number)
            let directory = GroupDirectory(fileSystem, settings.directory(of: id))
            if directory.isLive {
                found.live.insert(id)
            } else if directory.isGone {
                found.live.remove(id)
                found.gone.insert(id)
            } else if !found.live.contains(id), directory.isEmpty {
                found.empty.insert(id)
            }
        }
        return found
    }

    func missingManifest(of id: GroupID) -> NodeError {
        NodeError(
            "\(settings.directory(of: id))/MANIFEST is missing: the data directory is incomplete. Restore it, or move the directory"
                + " away and replace the node"
        )
    }

    /// Creates the directory of a group that was added at run time; blocks, so call it on a worker.
    ///
    /// A founding voter starts with the group's first configuration. Any later replica starts empty and gets a
    /// snapshot.
    /// - Throws: `GroupStore.Failure`.
    package func makeStore(
        _ id: GroupID,
        replica: ReplicaID,
        founders: [ReplicaID: NodeID]
    ) throws(GroupStore.Failure) -> GroupStore {
        var state = GroupManifestState()
        let first =
            founders[replica] == nil
            ? GroupMembership(configuration: Configuration(), nodes: [:])
            : GroupMembership(configuration: Configuration(voters: founders.keys.ordered()), nodes: founders)
        state.membership = first.encoded
        state.replica = replica.rawValue
        return try GroupStore.open(
            settings.directory(of: id),
            fileSystem: fileSystem,
            workers: environment.errands,
            home: environment.home,
            initial: { state }
        )
    }

    func openStore(_ id: GroupID, _ identity: NodeIdentity) throws -> GroupStore {
        let directory = settings.directory(of: id)
        if identity.isFormed, !fileSystem.exists(directory + "/MANIFEST") { throw missingManifest(of: id) }
        return try GroupStore.open(
            directory,
            fileSystem: fileSystem,
            workers: environment.errands,
            home: environment.home,
            initial: { settings.join.map { joiningState(of: id, $0) } ?? initialState(of: id) }
        )
    }

    /// The manifest of an empty replica, which will receive its configuration and tablets in a snapshot.
    ///
    /// Group 0 starts with one tablet anyway, because its state machine cannot run without it.
    private func joiningState(of id: GroupID, _ join: JoinAnswer) -> GroupManifestState {
        var state = GroupManifestState()
        state.membership = GroupMembership(configuration: Configuration(), nodes: [:]).encoded
        state.replica = join.replicas[id]?.rawValue ?? 0
        if id == .controller {
            let name = GroupManifestState.TabletName(shard: ShardID(0), epoch: Epoch(1), number: 1)
            state.tablets = [name]
            state.highestEpoch[name.shard] = name.epoch
            state.nextNumber = 2
        }
        return state
    }

    /// Removes the unusable parts of snapshots that were being received before the restart.
    func removeUnfinishedSnapshots(_ directory: String, _ ids: [GroupID]) throws(FileError) {
        let isFull = try fileSystem.freeSpace(directory) < settings.logSegmentBytes
        for id in ids {
            let group = "\(directory)/groups/\(id)"
            guard fileSystem.exists(group + "/MANIFEST") else { continue }
            for name in try fileSystem.list(group) where SnapshotCoordinator.isUnderWay(name, isDiskFull: isFull) {
                try fileSystem.removeTree(group + "/" + name)
            }
        }
    }

    private func initialState(of id: GroupID) -> GroupManifestState {
        var state = GroupManifestState()
        let nodes = Dictionary(uniqueKeysWithValues: settings.members.map { (ReplicaID($0.id.rawValue), $0.id) })
        state.membership =
            GroupMembership(
                configuration: Configuration(voters: nodes.keys.ordered()),
                nodes: nodes
            ).encoded
        let shards = id == .controller ? 1 : settings.shardCount
        state.tablets = (0..<shards).map { number in
            GroupManifestState.TabletName(shard: ShardID(UInt32(number)), epoch: Epoch(1), number: UInt64(number) + 1)
        }
        state.nextNumber = UInt64(shards) + 1
        for tablet in state.tablets { state.highestEpoch[tablet.shard] = tablet.epoch }
        return state
    }
}

extension NodeSettings {
    /// The directory of this node's replica of a group.
    package func directory(of group: GroupID) -> String { dataDirectory + "/groups/\(group)" }
}
