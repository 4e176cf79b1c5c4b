import KVEtcd
package import KVGRPC
package import KVService
package import NIOCore

package struct EtcdSettings: Sendable {
    /// As in etcd, a message may exceed `requestBytesMax` by this much before the transport refuses it.
    package static let overheadBytes = 512 << 10
    /// The etcd version that the listener reports.
    ///
    /// Kubernetes chooses features by this version. It has no suffix, because Patroni cannot parse one.
    static let version = "3.6.0"

    /// The timeouts, budgets and TLS, which also apply to the JSON gateway.
    package var transport: GRPCSettings
    package var access = KeyspaceAccess()
    /// The maximum size of a request that writes.
    package var requestBytesMax = 1_536 << 10
    /// The memory for converting a response to JSON, unless it is sent in parts.
    package var responseBytesMax = 256 << 20
    /// The keyspace's limit on a transaction's operations.
    ///
    /// The listener needs it to report the same error as etcd if a request is invalid in several ways.
    package var operationsMax = EtcdLimits().operationsMax
    /// The memory for all open calls and their requests.
    package var callBytesMax = 256 << 20
    /// Returns the common name in a client's verified certificate.
    package var certifiedName: @Sendable (any Channel) -> String? = { _ in nil }
    /// Takes the text of the alarm about missing grants once a second, or nil if there is nothing to report.
    package var reportMissingGrants: @Sendable (String?) -> Void = { _ in }

    package init(transport: GRPCSettings = GRPCSettings()) {
        self.transport = transport
        // The limit is high because Kubernetes sends all calls for a resource through one connection.
        self.transport.streamsMax = 10_000
    }
}
