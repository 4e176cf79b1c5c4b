import KVRequests
import Synchronization

/// Receives the leader's answer to one attempt at a script, and keeps the attempt's memory reserved until then.
final class LeaderAnswer: ReplySink {
    /// The key by which the script was routed.
    let key: [UInt8]
    let hasSource: Bool
    private let call: ScriptCall
    private let charges = Mutex<[ReplyCharge]>([])

    init(for call: ScriptCall, key: [UInt8], hasSource: Bool) {
        (self.call, self.key, self.hasSource) = (call, key, hasSource)
    }

    func complete(_ tag: UInt64, _ reply: borrowing Reply) { call.receive(reply, to: self) }

    func demand(for tag: UInt64, bytes: Int) -> ReplyDemand { charges.withLock { $0.isEmpty ? .ready : .blocked } }

    func keep(_ charge: ReplyCharge, for tag: UInt64) { charges.withLock { $0.append(charge) } }
}
