import KVAccess
import KVEtcd
import KVGRPC
import KVListening
import KVRequests
import KVService
import KVTelemetry
import Logging
import NIOCore
import NIOHPACK
import NIOHTTP1
import Synchronization

/// The parts that all connections of a listener share; thread-safe.
final class EtcdServer: DualServer {
    let keyspace: any EtcdKeyspace
    let service: any KeyValueService
    let authenticator: Authenticator
    let tokens: LoginTokens
    let missingGrants: MissingGrants
    let member: MemberIdentity
    let settings: EtcdSettings
    let metrics: EtcdMetrics
    let logger: Logger
    let limits: CallLimits
    let callBudget: ByteBudget
    let healthWatchCount = Atomic(0)

    init(
        _ keyspace: any EtcdKeyspace,
        _ service: any KeyValueService,
        _ authenticator: Authenticator,
        _ tokens: LoginTokens,
        _ member: MemberIdentity,
        _ settings: EtcdSettings,
        _ registry: MetricRegistry,
        _ logger: Logger
    ) {
        (self.keyspace, self.service, self.authenticator, self.tokens) = (keyspace, service, authenticator, tokens)
        (self.member, self.settings, metrics, self.logger) = (member, settings, EtcdMetrics(registry), logger)
        missingGrants = MissingGrants(authenticator.control)
        let transport = settings.transport
        callBudget = ByteBudget(bytesMax: settings.callBytesMax, partOf: transport.buffers)
        limits = CallLimits(
            transport,
            unread: transport.makeUnreadBudget(),
            unfinished: ByteBudget(bytesMax: transport.unfinishedBytesMax, partOf: transport.buffers),
            messageBytesMax: settings.requestBytesMax + EtcdSettings.overheadBytes,
            hasResumableStreams: true,
            describeExcess: { EtcdError.messageTooLarge($0, bytesMax: $1).message }
        )
    }

    func serveCalls(on channel: any Channel) -> (CallStream, HPACKHeaders) -> Void {
        let client = EtcdClient(channel, self)
        return { $0.open($1, for: client) }
    }

    func serveHTTP1(on channel: any Channel) throws -> any TimedConnection {
        let connection = GatewayConnection(channel, EtcdClient(channel, self))
        // HTTP/1 has no pings, so without TCP keep-alive an idle watch would stay open after its client's host has
        // died.
        try KeepAlive.start(on: channel, after: settings.transport.keepaliveInterval)
        try channel.pipeline.syncOperations.configureHTTPServerPipeline()
        try channel.pipeline.syncOperations.addHandler(connection)
        return connection
    }
}
