import KVBase
import KVNodeCore
import Synchronization

/// A node's components for etcd keyspaces; see docs/design/etcd.md.
package final class Keyspaces: Sendable {
    package let keepers: KeyspaceKeepers
    private let router: Router
    private let services: ClusterServices
    private let snapshots: SnapshotSource
    private let cluster: ClusterID
    private let servers = Mutex<[Int: KeyspaceServer]>([:])

    init(_ core: NodeCore, _ router: Router, _ services: ClusterServices) {
        (self.router, cluster, keepers) = (router, core.identity.cluster, KeyspaceKeepers(router, services))
        (self.services, snapshots) = (services, SnapshotSource(router, services))
        keepers.oldestNeeded = { [weak self] number in self?.servers.withLock { $0[number] }?.oldestNeeded }
    }

    deinit { keepers.stop() }

    package subscript(number: Int) -> KeyspaceServer {
        servers.withLock { servers in
            if let known = servers[number] { return known }
            let link = KeyspaceLink(number: number, router: router)
            let server = KeyspaceServer(link, keepers, services, cluster: cluster)
            if (0..<ShardRanges.countMax).contains(number) { servers[number] = server }
            return server
        }
    }
}
