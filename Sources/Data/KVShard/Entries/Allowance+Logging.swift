import KVBase
import KVCollections
import KVRequests

// The internal operation `allowance`. docs/formats/entry.md
//
//   varint bytes · varint read bytes

extension Allowance {
    /// Decodes a logged `allowance` request; returns nil if the request is a different operation.
    @inline(__always)
    init?(logged request: UnsafeRawBufferPointer) throws(DecodingError) {
        guard request.first == Operation.allowance.rawValue,
            case .allowance(let bytes, let readBytes) = try Request(request, from: .logged).body
        else { return nil }
        self.init(bytes: min(Int(clamping: bytes), Limits.atomicBytesMax), readBytes: Int(clamping: readBytes))
    }
}

extension EntryBuilder {
    /// Appends a request that raises the size limits for every command in this entry, regardless of the command's
    /// shard.
    package mutating func appendAllowance(_ limits: AtomicLimits) {
        var request = [UInt8](request: .allowance)
        request.append(varint: UInt64(limits.bytesMax))
        request.append(varint: UInt64(limits.readBytesMax))
        _ = request.withUnsafeBytes { append($0, shard: ShardID(0), epoch: Epoch(0)) }
    }
}
