/// Models one numeric field of a hash.
///
/// Fields are independent of each other, so a history treats each field as a separate key.
package struct HashFieldModel: CollectionModel {
    /// HGET, HSET, HSETNX, HDEL and HINCRBY.
    package enum Call: Hashable, Sendable {
        case get
        case set(Int64)
        case setIfAbsent(Int64)
        case delete
        /// HINCRBY; the model assumes that the result fits into 64 bits.
        case increment(Int64)
    }

    package let initial: Int64? = nil

    package init() {}

    package func apply(_ call: Call, to value: inout Int64?) -> CollectionReply {
        let old = value
        switch call {
        case .get: return old.map { .text("\($0)") } ?? .null
        case .set(let new):
            value = new
            return .flag(old == nil)
        case .setIfAbsent(let new):
            value = old ?? new
            return .flag(old == nil)
        case .delete:
            value = nil
            return .flag(old != nil)
        case .increment(let amount):
            let sum = (old ?? 0) + amount
            value = sum
            return .integer(sum)
        }
    }

    package func isRead(_ call: Call, _ result: CollectionReply) -> Bool {
        switch call {
        case .get: true
        case .setIfAbsent, .delete: result == .integer(0)
        case .set, .increment: false
        }
    }
}
