package import KVBase
package import KVOperations
import Synchronization

extension ScriptedCluster {
    /// Runs `kvctl recover` on a node that is down.
    @discardableResult
    package func recover(_ id: NodeID, following ticket: RecoveryTicket? = nil) throws -> RecoveryTicket? {
        let issued = Mutex<RecoveryTicket?>(nil)
        let error = cluster.recover(cluster.host(id), following: ticket) { new in issued.withLock { $0 = new } }
        if let error { throw error }
        return issued.withLock { $0 }
    }
}
