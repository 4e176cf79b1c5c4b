import Glibc
import KVConfiguration
import NIOCore

/// A startup failure, as one line that includes the remedy.
struct StartError: Error, CustomStringConvertible {
    let description: String

    init(_ description: String) { self.description = description }

    /// Creates the error for a listener that cannot bind its address.
    init(_ listener: String, _ address: HostPort, _ error: any Error) {
        let system = error as? IOError
        let advice =
            switch system?.errnoCode {
            case EADDRINUSE: "the port is in use: stop the program that uses it, or change \(listener).listen"
            case EACCES: "not permitted: set \(listener).listen to port 1024 or higher"
            case EADDRNOTAVAIL: "this machine has no such address: set \(listener).listen to a local address"
            default: "\(error): check \(listener).listen"
            }
        description = "cannot listen at \(address) for \(listener): \(advice)"
    }
}
