import KVRequests
import KVService
import NIOCore

/// Names an HTTP client in the list of the busiest clients.
struct HTTPConnection: ClientConnection {
    let channel: any Channel

    var label: ClientLabel {
        let address = channel.remoteAddress
        return ClientLabel(.http, host: address?.ipAddress, port: address?.port)
    }
}
