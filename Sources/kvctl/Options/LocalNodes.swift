import Glibc
import KVClient

/// Finds the nodes that run on this host with the default ports.
enum LocalNodes {
    /// The local three-node cluster, or the local single node if only that is running.
    static var endpoints: [Endpoint] {
        let cluster: [UInt16] = [6401, 6402, 6403]
        let ports = cluster.contains(where: isListening) || !isListening(on: 6400) ? cluster : [6400]
        return ports.map { Endpoint(host: "127.0.0.1", port: Int($0)) }
    }

    /// Whether a port accepts connections.
    ///
    /// No reply is awaited, because a node at `limits.connections` closes the connection but still serves
    /// administrators over HTTP.
    static func isListening(on port: UInt16) -> Bool { succeeds(on: port) { connect($0, $1, $2) } }

    static func isFree(_ port: UInt16) -> Bool { succeeds(on: port) { bind($0, $1, $2) } }

    /// Tries a system call with a new socket and a loopback address.
    private static func succeeds(on port: UInt16, _ call: (Int32, UnsafePointer<sockaddr>, socklen_t) -> Int32) -> Bool
    {
        let socket = Glibc.socket(AF_INET, Int32(SOCK_STREAM.rawValue), 0)
        guard socket >= 0 else { return false }
        defer { close(socket) }
        var patience = timeval(tv_sec: 1, tv_usec: 0)
        setsockopt(socket, SOL_SOCKET, SO_SNDTIMEO, &patience, socklen_t(MemoryLayout<timeval>.size))
        var address = sockaddr_in()
        address.sin_family = sa_family_t(AF_INET)
        (address.sin_port, address.sin_addr.s_addr) = (port.bigEndian, INADDR_LOOPBACK.bigEndian)
        // SAFETY: `connect` and `bind` read only the given number of bytes, and only during the call.
        return withUnsafePointer(to: &address) {
            $0.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                call(socket, $0, socklen_t(MemoryLayout<sockaddr_in>.size)) == 0
            }
        }
    }
}
