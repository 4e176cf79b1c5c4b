import KVRequests
import KVService

/// Subscribes at a node's hub, as an event loop does.
final class SimulatedListener {
    /// Stands for a notice that messages were lost, which disconnects subscribers.
    static let loss = "!"
    /// Stands for a change of all keys.
    static let allKeys = "*"

    private let hub: MessageHub
    private let outlet: MessageOutlet

    init(_ hub: MessageHub?, _ subscription: Subscription) throws {
        guard let hub else { throw ServiceError(.unavailable, "the node has no hub") }
        (self.hub, outlet) = (hub, hub.attach(isPeer: false) {})
        try hub.subscribe([subscription], at: outlet)
    }

    /// The messages and the names of changed keys since the last call.
    func heard() throws -> [String] {
        var heard: [String] = []
        while let batch = hub.take(from: outlet) {
            try batch.bytes.withUnsafeBytes {
                try MessageRecord.read($0) { record in
                    switch record {
                    case .message(_, _, let text), .changed(let text):
                        heard.append(String(decoding: text, as: UTF8.self))
                    case .restart: heard.append(Self.loss)
                    default: heard.append(Self.allKeys)
                    }
                }
            }
            hub.settle(outlet, through: batch.end)
        }
        return heard
    }
}
