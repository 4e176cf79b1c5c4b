import KVBase
import KVReplication
package import KVRequests
package import KVService
import KVTelemetry
import Logging

// Users: changed through group 0's log by its leader, and known here as soon as that is applied here.

extension Node: AccessAdministration {
    package func change(_ command: AccessCommand, completion: @escaping @Sendable (ServiceError?) -> Void) {
        onHome { [self] in
            if let retirement { return completion(retirement) }
            guard let group = groups[.controller], group.isLeader else {
                let leader = groups[.controller]?.leaderNode
                return completion(
                    leader.map {
                        ServiceError(.notLeader, "changes to users must be sent to the leader of group 0", leader: $0)
                    }
                        ?? noLeaderError
                )
            }
            if let refusal = lockOut(by: command) { return completion(refusal) }
            let (action, subject) = command.summary
            log.info("changing users", metadata: ["action": "\(action)", "subject": "\(subject)"])
            let deadline = clock.monotonicNanoseconds + settings.group.requestTimeoutNanoseconds
            group.proposeControl(
                command.encoded,
                origin: Origin(sink: ControlSink(completion), tag: 0, deadline: deadline)
            )
        }
    }

    /// Why a command is refused that would leave nobody who could administer, where this node's configuration asks who clients are: group 0 sees
    /// to it only where it does so itself.
    private func lockOut(by command: AccessCommand) -> ServiceError? {
        guard access.isRequiredByConfiguration, controller.access.hasAdministrator else { return nil }
        var after = controller.access
        _ = after.apply(command)
        guard !after.hasAdministrator else { return nil }
        return ServiceError(
            .accessConflict,
            "this change would leave the cluster without an administrator: create another administrator with a password first"
        )
    }

    /// Makes an administrator as soon as this node leads group 0: where there is none, or in a recovery in any case.
    ///
    /// Any thread.
    package func makeAdministrator(_ name: String, hash: String, isRecovery: Bool) {
        onHome { [self] in duties.enqueue(.init(name: name, hash: hash, isRecovery: isRecovery)) }
    }

    func accessChanged() { access.update(controller.access) }

    /// Proposes the administrator that is to be made; nothing is remembered, so that the next leader's file does no harm.
    func makeFirstAdministrator() {
        guard duties.hasPendingAdministrator, let group = groups[.controller], group.isLeader,
            controller.state.cluster != nil, group.hasAppliedItsTerm,
            let pending = duties.takeAdministrator(clusterHasOne: controller.access.hasAdministrator)
        else { return }
        let (name, hash, isRecovery) = (pending.name, pending.hash, pending.isRecovery)
        change(.bootstrap(name, hash: hash, isRecovery: isRecovery)) { [log, weak self] error in
            if let error {
                log.warning(
                    "cannot create the administrator yet; retrying",
                    metadata: ["user": "\(name)", "error": "\(error.message)"]
                )
                self?.makeAdministrator(name, hash: hash, isRecovery: isRecovery)
            } else {
                log.audit([
                    "action": isRecovery ? "recover" : "bootstrap", "subject": "\(name)", "user": "file",
                ])
            }
        }
    }
}
