import KVBase
import KVController
import KVEnvironment
import KVRaft
import KVReplication
import KVStorage

/// The resources of an opened data directory, from which a node is built.
struct NodeParts {
    let locks: [any FileLock]
    let identityStore: IdentityStore
    let host: GroupHost
    let controller: ControllerStateMachine
    let initialShardMap: ShardMap
    let groups: [OpenedGroup]
    /// Groups whose directory was being created or deleted when the node stopped.
    let leftovers: Set<GroupID>
    let shared: SharedResources
    let recovered: RecoveredLog
    let reporter: FlushReporter
}

/// A group that has opened its tablets and log, but has not started running.
struct OpenedGroup {
    let id: GroupID
    let core: RaftCore
    let store: GroupStore
    let membership: GroupMembership
    let machine: any GroupStateMachine
    let openTablet: TabletOpener
}

/// Tells the node, on its home scheduler, that a tablet was flushed.
///
/// SENDABLE: `notify` is set once on the home scheduler before any flush is reported there.
final class FlushReporter: @unchecked Sendable {
    private let home: any Scheduler
    var notify: ((GroupID) -> Void)?

    init(_ home: any Scheduler) {
        self.home = home
    }

    func flushed(_ group: GroupID) {
        home.execute { self.notify?(group) }
    }
}
