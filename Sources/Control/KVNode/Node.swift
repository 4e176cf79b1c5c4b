package import KVBase
import KVEnvironment
import KVNodeCore
package import KVOperations
package import KVReplication
import KVRouting
package import KVService
import Logging

/// One node of a cluster: it builds the node's components, and hands them ticks, messages and events.
///
/// The node has no sockets. The protocol servers call it as a `KeyValueService`, the transport calls it as a
/// `PeerReceiver`, and the simulator runs it unchanged.
///
/// An event that concerns several components comes to the node, which calls them in a fixed order. Recorded simulation
/// seeds need that order.
///
/// SENDABLE: service calls hop to the home scheduler, which owns all state; other threads read only constants and
/// values that have their own lock.
package final class Node: @unchecked Sendable {
    let core: NodeCore
    let recordKeeper: RecordKeeper
    let services: ClusterServices
    let requests: RequestPath
    package let control: ControlPlane
    // Every turn uses these parts of the core, and would retain them if it reached them through `core`.
    let outbox: Outbox
    let calls: PeerCalls
    var ticks = TickSchedule()
    /// A test hook that is called for every entry that this node applies.
    package var onApply: ((GroupID, AppliedEntry, _ payload: [UInt8]) -> Void)?

    init(settings: NodeSettings, environment: NodeEnvironment, log: Logger, parts: NodeParts) {
        core = NodeCore(settings: settings, environment: environment, log: log, parts: parts)
        (outbox, calls) = (core.outbox, core.calls)
        recordKeeper = RecordKeeper(core)
        services = ClusterServices(core, recordKeeper)
        requests = RequestPath(core, services)
        control = ControlPlane(core, services, requests, parts: parts)

        core.calls.handler = { [weak self] in try self?.handle($0, $1, from: $2, reply: $3) }
        control.replicaKeeper.observer = self
        control.replicaKeeper.onGroupLeft = { [weak self] in self?.leadersChanged(of: [$0]) }
        core.cluster.noteFeatureLevel()
        requests.retentionKeeper.noteRetention()
        control.evictionKeeper.publish()
        if let position = parts.recovered.tornTail {
            log.warning("truncated a torn write at the end of the log", metadata: ["at": "\(position)"])
        }
        control.replicaKeeper.adopt(parts.groups)
    }

    /// The users and their permissions, for the protocol servers.
    package var access: AccessControl { core.access }
    /// Carries administrators' HTTP requests between nodes.
    package var adminRelay: AdminRelay { control.adminRelay }
    /// Carries out ACL SETUSER and DELUSER.
    package var ruleChanges: RuleChanges { control.ruleChanges }
}
