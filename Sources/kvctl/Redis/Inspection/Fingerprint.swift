import KVBase
import KVClient

/// A summary of a value in constant memory, which is the same in whichever order Redis or kv returns the elements.
///
/// It is a sum of 64-bit SipHash values under this process's random key, so it can only be compared within one run.
struct Fingerprint: Sendable {
    enum Difference: String, Encodable {
        case missing
        case extra
        case type
        case value
        case expiry
    }

    let type: KeyType
    let expiresAt: UInt64
    /// Keys and fields that expire by this time count as absent, because they can expire between the two reads.
    let horizon: UInt64
    private var count = 0
    private var sum = 0
    private var fieldExpirySum = 0

    init(_ type: KeyType, expiresAt: UInt64, horizon: UInt64) {
        (self.type, self.expiresAt, self.horizon) = (type, expiresAt, horizon)
    }

    mutating func add(_ elements: [ValueElement]) {
        for element in elements where !expiresSoon(element.expiresAt) {
            guard let element = comparable(element) else { continue }
            var hasher = Hasher()
            for bytes in [element.member, element.value] {
                hasher.combine(bytes.count)
                bytes.withUnsafeBytes { hasher.combine(bytes: $0) }
            }
            // Zero and negative zero have the same hash.
            hasher.combine(element.score)
            hasher.combine(type.traits.isPositional ? count : 0)
            sum &+= hasher.finalize()
            hasher.combine(element.expiresAt)
            fieldExpirySum &+= hasher.finalize()
            count += 1
        }
    }

    /// How a key in the cluster differs from the key in Redis; nil stands for a key that does not exist.
    ///
    /// The keys' expiries may be `toleranceMilliseconds` apart.
    static func difference(source: Self?, target: Self?, toleranceMilliseconds: UInt64 = 0) -> Difference? {
        guard let source, let target else {
            if source?.isLasting == true { return .missing }
            return target?.isLasting == true ? .extra : nil
        }
        guard source.isLasting || target.isLasting else { return nil }
        guard source.type == target.type else { return .type }
        guard source.count == target.count, source.sum == target.sum else { return .value }
        let gap = max(source.expiresAt, target.expiresAt) - min(source.expiresAt, target.expiresAt)
        return gap <= toleranceMilliseconds && source.fieldExpirySum == target.fieldExpirySum ? nil : .expiry
    }

    private var isLasting: Bool { count > 0 && !expiresSoon(expiresAt) }

    private func expiresSoon(_ time: UInt64) -> Bool { time != 0 && time <= horizon }

    /// Removes the state that Redis changes on reads and does not replicate; nil if the whole element is ignored.
    private func comparable(_ element: ValueElement) -> ValueElement? {
        if type == .string, element.member.count >= 16, element.member.starts(with: "HYLL".utf8) {
            // PFCOUNT caches its result in these bytes of a HyperLogLog.
            var element = element
            element.member.replaceSubrange(8..<16, with: repeatElement(0, count: 8))
            return element
        }
        guard type.traits.hasStreamItems, element.member.first ?? 0 > UInt8(ascii: "9") else { return element }
        let item: StreamItem
        switch StreamItem(member: element.member[...], value: element.value[...]) {
        case .consumer(let name, let group, _, _):
            // kv gives the entries that XNACK has released to a consumer without a name.
            guard !name.isEmpty else { return nil }
            item = .consumer(name, group: group, seenAt: 0, activeAt: 0)
        case .pending(let id, let group, let consumer, _, let deliveries):
            item = .pending(id, group: group, consumer: consumer, deliveredAt: 0, deliveries: deliveries)
        default: return element
        }
        let (member, value) = item.encoded
        return ValueElement(member, value: value)
    }
}
