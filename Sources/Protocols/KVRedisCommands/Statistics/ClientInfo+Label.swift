import KVRequests
import KVService
import Synchronization

extension ClientInfo: ClientConnection {
    var label: ClientLabel { ClientLabel(.resp, address: remoteAddress, name: names.withLock { $0.name }) }
}
