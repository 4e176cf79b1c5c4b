import KVRequests
import KVService
import NIOCore

/// Names a gRPC client in the list of the busiest clients.
struct GRPCConnection: ClientConnection {
    let channel: any Channel

    var label: ClientLabel {
        ClientLabel(.grpc, host: channel.remoteAddress?.ipAddress, port: channel.remoteAddress?.port)
    }
}
