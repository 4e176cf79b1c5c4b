import KVEnvironment
import KVNodeCore
import KVReplication
package import KVRequests
package import KVService
import Logging

/// Changes users through the log of group 0, and passes applied changes to the protocol servers.
///
/// SENDABLE: touched on the home scheduler only.
package final class UserAdministration: @unchecked Sendable {
    private let core: NodeCore

    private var bootstrap = AdministratorBootstrap()

    init(_ core: NodeCore) {
        self.core = core
    }

    package func change(_ command: AccessCommand, completion: @escaping @Sendable (ServiceError?) -> Void) {
        core.home.perform { [self] in
            if let retirement = core.lifecycle.retirement { return completion(retirement) }
            guard let group = core.groups[.controller], group.isLeader else {
                let leader = core.groups[.controller]?.leaderNode
                return completion(
                    leader.map {
                        ServiceError(.notLeader, "changes to users must be sent to the leader of group 0", leader: $0)
                    }
                        ?? core.leaders.noLeaderError
                )
            }
            if let refusal = lockOut(by: command) { return completion(refusal) }
            let (action, subject) = command.summary
            core.log.info("changing users", metadata: ["action": "\(action)", "subject": "\(subject)"])
            let deadline = core.requestDeadline
            group.proposeControl(
                command.encoded,
                origin: Origin(sink: CallbackSink { completion($0.error) }, tag: 0, deadline: deadline)
            )
        }
    }

    /// Returns an error if the command would remove the last administrator while this node's configuration requires
    /// authentication.
    ///
    /// Group 0 makes the same check, but it knows only the cluster-wide authentication setting.
    func lockOut(by command: AccessCommand) -> ServiceError? {
        assert(core.home.isCurrentOrIdle)
        guard core.access.isRequiredByConfiguration, core.controller.access.hasAdministrator else { return nil }
        var after = core.controller.access
        _ = after.apply(command)
        guard !after.hasAdministrator else { return nil }
        return ServiceError(
            .accessConflict,
            "this change would leave the cluster without an administrator: create another administrator with a password first"
        )
    }

    package func makeAdministrator(_ name: String, hash: String, isRecovery: Bool) {
        core.home.perform { [self] in bootstrap.enqueue(.init(name: name, hash: hash, isRecovery: isRecovery)) }
    }

    package func accessChanged() { core.access.update(core.controller.access) }

    /// Proposes the pending administrator if this node leads group 0.
    package func makeFirstAdministrator(hasCaughtUp: Bool) {
        guard bootstrap.hasPendingAdministrator else { return }
        bootstrap.follow(core.controller.access.users, hasCaughtUp: hasCaughtUp)
        guard let group = core.groups[.controller], group.isLeader,
            core.controller.state.cluster != nil, group.hasAppliedItsTerm,
            let pending = bootstrap.takeAdministrator(clusterHasOne: core.controller.access.hasAdministrator)
        else { return }
        let (name, hash, isRecovery) = (pending.name, pending.hash, pending.isRecovery)
        change(.bootstrap(name, hash: hash, isRecovery: isRecovery)) { [log = core.log, weak self] error in
            if let error {
                log.warning(
                    "cannot create the administrator yet; retrying",
                    metadata: ["user": "\(name)", "error": "\(error.message)"]
                )
                self?.makeAdministrator(name, hash: hash, isRecovery: isRecovery)
            } else {
                log.audit(["action": isRecovery ? "recover" : "bootstrap", "subject": "\(name)", "user": "file"])
            }
        }
    }
}
