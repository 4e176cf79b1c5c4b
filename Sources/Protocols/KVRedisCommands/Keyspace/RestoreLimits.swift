import KVBase
import KVRedisFormat
import KVRequests

/// The limits of RESTORE and XLOAD, which judge the value that would be stored instead of its encoding.
///
/// A value that other commands can build is thus accepted, even if one SET could not carry it.
struct RestoreLimits {
    private let limits: RequestLimits
    /// The limit on a payload that is restored in one write, and on its decoded value.
    let bufferedBytesMax: Int

    init(_ shared: RESPShared) {
        limits = shared.limits
        bufferedBytesMax = max(limits.valueBytesMax, shared.settings.argumentBytesMax).withRoomForElement
    }

    /// A lone RESTORE stores a larger collection in parts.
    func wholeCollectionBytesMax(_ policy: StringPolicy) -> Int {
        min(policy.rules.pageSize.wholeTransferBytesMax, bufferedBytesMax)
    }

    /// Why a string of this length is refused; the shard counts the stored pages itself.
    func refusal(ofStringLength length: Int) -> String? {
        guard length > limits.strings.lengthMax else { return nil }
        let remedy = length > Limits.stringBytesMax ? "split the value" : "raise limits.value_bytes"
        return "string exceeds maximum allowed size (proto-max-bulk-len): it has \(length) bytes; \(remedy)"
    }

    func check(_ payload: DumpPayload) throws(RESPError) {
        for element in payload.elements {
            switch payload.type {
            case .string: if let reason = refusal(ofStringLength: element.member.count) { throw .line("ERR \(reason)") }
            case .stream: try check(streamItem: element.member, element.value)
            default: try check(elementBytes: max(element.member.count, element.value.count))
            }
        }
    }

    /// An item joins several names and values, and the limit applies to each of them.
    func check(streamItem member: [UInt8], _ value: [UInt8]) throws(RESPError) {
        guard value.count > limits.valueBytesMax else { return }
        let words: [ArraySlice<UInt8>] =
            switch StreamItem(member: member[...], value: value[...]) {
            case .entry(_, let fields): fields
            case .group(let name, _, _): [name]
            case .consumer(let name, let group, _, _), .pending(_, let group, let name, _, _): [group, name]
            case .state, nil: []
            }
        for word in words { try check(elementBytes: word.count) }
    }

    private func check(elementBytes count: Int) throws(RESPError) {
        guard count > limits.valueBytesMax else { return }
        throw .line("ERR value of \(count) bytes is over the limit of \(limits.valueBytesMax); see limits.value_bytes")
    }
}

extension StringPolicy {
    /// Whether the string of a payload is uploaded: it is long, or so well compressed that it may be mostly zeros.
    func prefersUpload(of payload: StringPayloadReader, byteCount: Int) -> Bool {
        payload.length > 0 && prefersUpload(ofLength: max(payload.length, byteCount))
            || payload.length > 8 * max(rules.pageSize.bytes, byteCount)
    }
}
