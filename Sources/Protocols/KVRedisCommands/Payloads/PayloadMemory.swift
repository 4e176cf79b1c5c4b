import KVBase
import KVRequests

/// Charges the payload of one large collection to the node's memory for buffers, until this object is released.
final class PayloadMemory {
    private let budget: ByteBudget
    private let bytesMax: Int
    private var byteCount = 0

    init(_ shared: RESPShared) {
        budget = shared.settings.buffers ?? shared.heldBytes
        // An arriving payload also counts as its listener's input, together with the rest of its command.
        bytesMax = min(budget.bytesMax / 4 * 3, shared.heldBytes.bytesMax / 64 * 63)
    }

    deinit { budget.remove(byteCount) }

    /// Redis accepts no longer argument by default.
    static func requireLength(_ length: Int) throws(ServiceError) {
        guard length > Limits.stringBytesMax else { return }
        let excess = "the collection's payload is over the limit of \(Limits.stringBytesMax) bytes"
        throw ServiceError(.tooLarge, "\(excess); use kvctl export and kvctl import")
    }

    /// Throws unless the charge could grow to `count` bytes now.
    func requireRoom(for count: Int) throws(ServiceError) {
        guard count <= bytesMax else {
            let excess = "the collection's payload needs over \(bytesMax) bytes of memory"
            throw ServiceError(.tooLarge, "\(excess); raise memory.limit, or use kvctl export and kvctl import")
        }
        // Some room stays free, because a client whose input exceeds the budget is disconnected.
        guard budget.bytes + count - byteCount > budget.bytesMax / 8 * 7 else { return }
        throw ServiceError(
            .overloaded,
            "too little memory is free for the collection's payload; try again later, or raise memory.limit"
        )
    }

    func resize(to count: Int) throws(ServiceError) {
        if count > byteCount { try requireRoom(for: count) }
        _ = budget.add(count - exchange(&byteCount, with: count))
    }
}
