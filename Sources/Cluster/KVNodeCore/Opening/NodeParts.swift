package import KVBase
import KVController
import KVEnvironment
package import KVRaft
package import KVReplication
import KVStorage

/// The resources of an opened data directory, from which a node is built.
package struct NodeParts {
    let locks: [any FileLock]
    let identityStore: IdentityStore
    let host: GroupHost
    let controller: ControllerStateMachine
    let initialShardMap: ShardMap
    package let groups: [OpenedGroup]
    /// Groups whose directory was being created or deleted when the node stopped.
    package let leftovers: Set<GroupID>
    package let recovery: RecoveryRecord
    let shared: SharedResources
    package let recovered: RecoveredLog
    let reporter: FlushReporter
}

/// A group that has opened its tablets and log, but has not started running.
package struct OpenedGroup {
    package let id: GroupID
    package let core: RaftCore
    package let store: GroupStore
    package let membership: GroupMembership
    package let machine: any GroupStateMachine
    package let openTablet: TabletOpener
}

/// Tells the node, on its home scheduler, that a tablet was flushed.
///
/// SENDABLE: `notify` is set once on the home scheduler before any flush is reported there.
package final class FlushReporter: @unchecked Sendable {
    private let home: any Scheduler
    package var notify: ((GroupID) -> Void)?

    init(_ home: any Scheduler) {
        self.home = home
    }

    func flushed(_ group: GroupID) {
        home.execute { self.notify?(group) }
    }
}
