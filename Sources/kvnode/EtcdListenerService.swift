import KVConfiguration
import KVEtcd
import KVEtcdServer
import KVGRPC
import KVNode
import KVNodeCore
import KVRequests
import KVService
import KVTLS
import KVTelemetry
import Logging
import NIOCore
import ServiceLifecycle

struct EtcdListenerService: Service {
    let listener: EtcdListener
    private let address: HostPort
    private let stopDeadline: Duration

    /// Returns nil if the listener is off.
    init?(
        _ configuration: NodeConfiguration,
        _ node: Node,
        _ security: Security,
        _ buffers: ByteBudget,
        _ metrics: MetricRegistry,
        on group: any EventLoopGroup,
        _ log: Logger
    ) {
        guard let address = configuration.etcd.address.listen else { return nil }
        var settings = EtcdSettings(transport: configuration.grpcSettings(security, buffers))
        settings.access = configuration.keyspaceAccess
        settings.reportMissingGrants = { node.setHostAlarm(.etcdGrantMissing, $0) }
        settings.requestBytesMax = configuration.etcd.requestBytes
        settings.responseBytesMax = min(configuration.etcd.responseBytes, configuration.memoryPlan.replyBytes)
        settings.operationsMax = configuration.etcd.transactionOperations
        settings.transport.replies = node.replyBudget
        settings.transport.secure = nil
        if configuration.tls.isOnEtcd, let contexts = security.contexts {
            settings.transport.secure = { try contexts.secureEtcdClients($0) }
            settings.certifiedName = { contexts.certifiedName($0) }
        }
        (self.address, stopDeadline) = (address, settings.transport.stopDeadline)
        listener = EtcdListener(
            keyspace: node.etcdKeyspace(settings.access.keyspace),
            service: node,
            authenticator: security.authenticator,
            settings: settings,
            metrics: metrics,
            on: Array(group.makeIterator()),
            logger: log
        )
    }

    func run() async throws {
        try await runListener("etcd", address, stopDeadline: stopDeadline) {
            try await listener.run(host: address.host, port: address.port)
        } stop: {
            listener.stop()
        }
    }
}

extension NodeConfiguration {
    var keyspaceAccess: KeyspaceAccess {
        var access = KeyspaceAccess(keyspace: etcd.keyspace)
        (access.needsCertificate, access.needsExplicitGrant) = (etcd.clientAuthority != nil, etcd.needsExplicitGrants)
        return access
    }

    /// Copies the etcd settings; nodes without an etcd listener need them too, because any node may lead a keyspace.
    func applyEtcd(to settings: inout NodeSettings) {
        let url = etcd.address.listener.map { "\(tls.isOnEtcd ? "https" : "http")://\($0.advertised)" }
        for name in keyspaceAccess.addressNames { settings.addresses[name] = url }
        settings.etcdLimits.operationsMax = etcd.transactionOperations
        settings.etcdLimits.fragmentBytes = etcd.requestBytes + EtcdSettings.overheadBytes
        settings.etcdLimits.responseBytesMax = etcd.responseBytes
        settings.etcdLimits.keptBytesMax = min(settings.etcdLimits.keptBytesMax, memoryPlan.replyBytes)
        settings.etcdRetentionNanoseconds = etcd.retention > .zero ? etcd.retention.wholeNanoseconds : nil
    }
}
