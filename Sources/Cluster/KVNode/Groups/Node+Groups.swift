import KVBase
import KVController
import KVReplication
import KVRequests

// Starts the replicas that group 0 places on this node.

extension Node {
    /// Creates the replicas of opened groups.
    func adopt(_ opened: [OpenedGroup]) {
        for group in opened {
            let replica = GroupReplica(
                group.id,
                replica: group.core.replica,
                host: host,
                settings: settings.group,
                machine: group.machine,
                core: group.core,
                membership: group.membership,
                store: group.store,
                openTablet: group.openTablet,
                observer: self
            )
            groups.add(replica, machine: group.machine)
            snapshots.host(replica)
        }
    }

    /// Whether requests need a group: it is group 0 or owns a shard.
    func isServing(_ group: GroupID) -> Bool { group == .controller || !shardMap.shards(of: group).isEmpty }

    /// Opens the replicas that group 0 places on this node, and deletes those that it no longer lists.
    func syncGroups() {
        let state = controller.state
        let isPlaced = state.placement != nil
        host.isPlacementOn = isPlaced
        storage.shared.discardsReleased = isPlaced
        guard isPlaced || state.groups.count > groups.count, isFormed, !isStopping, !isRemoved else { return }
        let desired = DesiredReplicas(state: state, node: settings.node, incarnation: identity.incarnation)
        if isPlaced {
            // A state that may be wrong must not create or delete anything.
            guard let control = groups[.controller], control.stopReason == nil, control.quarantine == nil else {
                return
            }
            deleteReplicas(goneFrom: desired)
        }
        for (id, replica) in desired.replicas where groups.beginOpening(id) {
            let opener = NodeOpener(settings: settings, environment: environment, log: log)
            let founders = state.founders[id] ?? [:]
            // A repair must not wait behind compactions.
            (isPlaced ? environment.errands : environment.background).submit { [self] in
                let made = Result { () throws in try opener.makeStore(id, replica: replica, founders: founders) }
                home.execute { [self] in open(id, made, opener) }
            }
        }
    }

    private func open(_ id: GroupID, _ made: Result<GroupStore, any Error>, _ opener: NodeOpener) {
        groups.endOpening(id)
        guard !isStopping else { return }
        do {
            let store = try made.get()
            adopt([try opener.openAdded(id, store, host.log, storage.shared, storage.reporter)])
            health.clear(.groupStopped, of: id)
            if let reason = groups.logLoss { groups[id]?.loseLog(reason) }
            log.notice("opened a new group", metadata: ["group": "\(id)"])
            turnEnd.ask()
        } catch {
            // The next `syncGroups` tries again.
            groups.unopened.insert(id)
            health.raise(.groupStopped, of: id, "group \(id) cannot be opened on this node: \(error)")
            log.error("cannot open a new group", metadata: ["group": "\(id)", "error": "\(error)"])
        }
    }

    /// Waits for the barrier of every group, one after the other.
    func barrier(_ groups: [GroupReplica], _ completion: @escaping @Sendable (ServiceError?) -> Void) {
        guard let first = groups.first else { return completion(nil) }
        let rest = Array(groups.dropFirst())
        first.barrier { [self] error in
            if let error { completion(error) } else { barrier(rest, completion) }
        }
    }
}
