import KVBase
import KVEnvironment
import KVNodeCore
import KVReplication

/// Carries out this node's part of a `RecoveryPlan` on replicas that no longer run.
///
/// Each replica's log changes before its manifest, and the cluster id changes last. After a crash, the node therefore
/// still belongs to the old cluster, and repeats all steps. The process must restart afterwards.
struct PlanExecution {
    typealias Completion = @Sendable ((any Error)?) -> Void

    let core: NodeCore
    let plan: RecoveryPlan

    /// Call it on the home scheduler; `completion` runs there once everything is durable.
    func run(_ completion: @escaping Completion) {
        run((plan.steps[core.settings.node] ?? [:]).ordered { $0.key < $1.key }[...], completion)
    }

    private func run(_ steps: ArraySlice<(key: GroupID, value: RecoveryPlan.Step)>, _ completion: @escaping Completion)
    {
        guard let (id, step) = steps.first else { return enterCluster(completion) }
        let next: Completion = { error in if let error { completion(error) } else { run(steps.dropFirst(), completion) }
        }
        guard let group = core.groups[id] else {
            return step.standsAlone ? completion(NodeError("the replica of group \(id) is missing")) : next(nil)
        }
        let commands = id == .controller && step.standsAlone ? plan.commands : []
        group.rewriteLog(after: step.end, commands: commands, term: plan.term == 0 ? group.term : plan.term) { result in
            switch result {
            case .failure(let error): next(NodeError(error.message))
            case .success(let end) where step.standsAlone: standAlone(group, end: end, next)
            case .success(let end): group.forgetMembership(end: end, completion: next)
            }
        }
    }

    private func standAlone(_ group: GroupReplica, end: LogIndex, _ completion: @escaping Completion) {
        let getsNewReplicas = group.id != .controller && plan.firstNewReplica > 0
        if getsNewReplicas { group.ignoreReplicas(below: plan.firstNewReplica) }
        group.standAlone(
            on: core.settings.node,
            controllerIndex: getsNewReplicas ? plan.lastCommandIndex : nil,
            term: plan.term == 0 ? nil : plan.term,
            end: end,
            completion: completion
        )
    }

    private func enterCluster(_ completion: @escaping Completion) {
        core.identityStore.changeCluster(to: plan.cluster) { error in
            if let error { return completion(error) }
            do {
                try core.environment.fileSystem.removeDurably(core.settings.supersededPath)
                completion(nil)
            } catch { completion(error) }
        }
    }
}

extension FileSystem {
    /// Removes a file if it exists.
    func removeDurably(_ path: String) throws(FileError) {
        guard exists(path) else { return }
        try remove(path)
        try synchronizeDirectory(parentDirectory(of: path))
    }
}
