import KVNode
import KVRESP
import KVRedisCommands
import KVService
import KVTelemetry

/// Connects the node's sentinel to two listeners: `resp_sentinel`, and `resp`, to which the sentinel directs clients.
struct SentinelListener: SentinelObserver {
    private let sentinel: Sentinel
    private let dataServer: RESPServer

    /// Starts the node's sentinel, and returns it for the settings of its listener.
    static func start(_ masterName: String, _ node: Node, dataServer: RESPServer, _ metrics: MetricRegistry) -> Sentinel
    {
        let sentinel = Sentinel(masterName: masterName, service: node.sentinelService, metrics: metrics)
        node.startSentinel(SentinelListener(sentinel: sentinel, dataServer: dataServer))
        return sentinel
    }

    func pictureChanged(to picture: SentinelPicture) { sentinel.announce(picture) }

    func dismissClients(_ dismissal: ClientDismissal) { dataServer.dismissClients(dismissal) }
}
