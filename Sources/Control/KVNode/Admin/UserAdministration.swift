import KVEnvironment
import KVReplication
import KVRequests
import KVService
import Logging

/// Changes users through the log of group 0, and passes applied changes to the protocol servers.
///
/// SENDABLE: touched on the home scheduler only.
final class UserAdministration: @unchecked Sendable {
    private let settings: NodeSettings
    private let home: any Scheduler
    private let clock: any Clock
    private let log: Logger
    private let controller: ControllerStateMachine
    private let groups: HostedGroups
    private let access: AccessControl
    private let lifecycle: Lifecycle
    private let leaders: LeaderDirectory

    private var bootstrap = AdministratorBootstrap()

    init(
        _ context: NodeContext,
        _ controller: ControllerStateMachine,
        _ groups: HostedGroups,
        _ access: AccessControl,
        _ lifecycle: Lifecycle,
        _ leaders: LeaderDirectory
    ) {
        settings = context.settings
        home = context.home
        clock = context.clock
        log = context.log
        self.controller = controller
        self.groups = groups
        self.access = access
        self.lifecycle = lifecycle
        self.leaders = leaders
    }

    func change(_ command: AccessCommand, completion: @escaping @Sendable (ServiceError?) -> Void) {
        home.perform { [self] in
            if let retirement = lifecycle.retirement { return completion(retirement) }
            guard let group = groups[.controller], group.isLeader else {
                let leader = groups[.controller]?.leaderNode
                return completion(
                    leader.map {
                        ServiceError(.notLeader, "changes to users must be sent to the leader of group 0", leader: $0)
                    }
                        ?? leaders.noLeaderError
                )
            }
            if let refusal = lockOut(by: command) { return completion(refusal) }
            let (action, subject) = command.summary
            log.info("changing users", metadata: ["action": "\(action)", "subject": "\(subject)"])
            let deadline = clock.monotonicNanoseconds + settings.group.requestTimeoutNanoseconds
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
        guard access.isRequiredByConfiguration, controller.access.hasAdministrator else { return nil }
        var after = controller.access
        _ = after.apply(command)
        guard !after.hasAdministrator else { return nil }
        return ServiceError(
            .accessConflict,
            "this change would leave the cluster without an administrator: create another administrator with a password first"
        )
    }

    func makeAdministrator(_ name: String, hash: String, isRecovery: Bool) {
        home.perform { [self] in bootstrap.enqueue(.init(name: name, hash: hash, isRecovery: isRecovery)) }
    }

    func accessChanged() { access.update(controller.access) }

    /// Proposes the pending administrator if this node leads group 0.
    func makeFirstAdministrator() {
        guard bootstrap.hasPendingAdministrator, let group = groups[.controller], group.isLeader,
            controller.state.cluster != nil, group.hasAppliedItsTerm,
            let pending = bootstrap.takeAdministrator(clusterHasOne: controller.access.hasAdministrator)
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
