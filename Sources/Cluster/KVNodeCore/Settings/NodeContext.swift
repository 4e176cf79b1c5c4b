import KVEnvironment
import KVReplication
import Logging

/// The settings, identity and schedulers from which the parts of `NodeCore` are built.
struct NodeContext {
    let settings: NodeSettings
    /// The identity with which the node was opened.
    let identity: NodeIdentity
    let environment: NodeEnvironment
    let log: Logger
    let turnEnd: TurnEnd

    var home: any Scheduler { environment.home }
    var clock: any Clock { environment.clock }
}

extension Scheduler {
    /// Runs a job on this scheduler, immediately if the caller is already there.
    package func perform(_ job: @escaping @Sendable () -> Void) {
        if isCurrent { job() } else { execute(job) }
    }
}
