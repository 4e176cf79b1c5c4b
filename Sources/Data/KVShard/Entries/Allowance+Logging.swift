import KVBase
import KVCollections
import KVRequests

// The internal operation `allowance`. docs/formats/entry.md
//
//   varint bytes · varint read bytes

extension Allowance {
    /// Decodes the request; nil if it has another operation.
    @inline(__always)
    init?(logged request: UnsafeRawBufferPointer) throws(DecodingError) {
        guard request.first == Operation.allowance.rawValue,
            case .allowance(let bytes, let readBytes) = try Request(request, from: .logged).body
        else { return nil }
        self.init(bytes: min(Int(clamping: bytes), Limits.atomicBytesMax), readBytes: Int(clamping: readBytes))
    }
}

extension EntryBuilder {
    /// Raises the limits of all commands of the entry, whatever their shards are.
    package mutating func appendAllowance(_ limits: AtomicLimits) {
        var request: [UInt8] = []
        request.reserveCapacity(24)
        request.append(Operation.allowance.rawValue)
        request.append(0)
        request.append(littleEndian: UInt16(0))
        request.append(varint: 0)
        request.append(varint: UInt64(limits.bytesMax))
        request.append(varint: UInt64(limits.readBytesMax))
        _ = request.withUnsafeBytes { append($0, shard: ShardID(0), epoch: Epoch(0)) }
    }
}
