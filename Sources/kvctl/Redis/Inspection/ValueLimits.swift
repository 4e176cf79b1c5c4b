import KVBase
import KVClient

/// The cluster's limits for strings and elements, which both follow from `limits.value_bytes`.
struct ValueLimits {
    /// The limit that the cluster reports as `proto-max-bulk-len`.
    var stringBytesMax = Limits.stringBytesDefault

    /// The size of a string as the limit counts it; the default limit and higher ones leave out pages of zeros.
    func countedBytes(of string: [UInt8]) -> Int {
        guard stringBytesMax >= Limits.stringBytesDefault else { return string.count }
        let sparse = string.count > stringBytesMax ? SparseString(string) : SparseString(ifMostlyZeros: string)
        return sparse?.storedBytes ?? string.count
    }

    /// Why the cluster would refuse a string or an element of this size; nil if it would not.
    func refusal(of byteCount: Int, in type: KeyType?) -> String? {
        if type != .string, byteCount > Limits.valueBytesMax { return "an element is over 16 MiB" }
        // RESTORE accepts every string that APPEND can build.
        guard byteCount > max(stringBytesMax, type == .string ? Limits.valueBytesMax : 0) else { return nil }
        let subject = type == .string ? "a string" : "an element"
        return "\(subject) is over the cluster's limits.value_bytes of \(stringBytesMax)"
    }
}
