import KVRequests
import KVService
import NIOCore

/// Names a gRPC client in the list of the busiest clients.
enum GRPCConnection: ClientConnection {
    /// The connection of a `PlainCall`.
    case channel(any Channel)
    /// A call that grpc-swift serves, from a peer such as `ipv4:10.0.0.1:4711`.
    case peer(String)

    var label: ClientLabel {
        switch self {
        case .channel(let channel):
            ClientLabel(.grpc, host: channel.remoteAddress?.ipAddress, port: channel.remoteAddress?.port)
        case .peer(let peer): ClientLabel(.grpc, address: String(peer.drop { $0 != ":" }.dropFirst()))
        }
    }
}
