import KVRedisFormat
import KVRequests

/// Holds back the fields of a restored hash that expire soon, and releases those with the latest expiry first.
///
/// A `StagedCollection` expires with its first field, so this order keeps it alive for as long as possible.
struct ExpiringFields {
    /// The time that is left for the last write; fields that expire sooner are part of that write.
    private static let marginMilliseconds: UInt64 = 3_000
    /// The size limit of the last write, in ordinary parts.
    private static let lastPartsMax = 8
    /// About the memory of a field, apart from its name and value.
    private static let overheadBytes = 128

    private var fieldsBySecond: [UInt64: [RedisElement]] = [:]
    private(set) var memoryBytes = 0

    var isEmpty: Bool { fieldsBySecond.isEmpty }

    /// Returns the fields that outlive an upload, keeps the others, and drops those that have expired.
    mutating func holdBack(from fields: [RedisElement], now: UInt64) -> [RedisElement] {
        let horizon = now + UploadedValue.lifeMilliseconds
        for field in fields where field.expiresAt > now && field.expiresAt <= horizon {
            fieldsBySecond[field.expiresAt / 1_000, default: []].append(field)
            memoryBytes += field.byteCount + Self.overheadBytes
        }
        return fields.filter { $0.expiresAt == 0 || $0.expiresAt > horizon }
    }

    /// Removes the fields for the next write; if any of them is about to expire, no field stays behind.
    mutating func takePart(now: UInt64) throws(ServiceError) -> [RedisElement] {
        var (part, bytes) = ([RedisElement](), 0)
        var isLast = false
        for second in fieldsBySecond.keys.sorted(by: >) {
            if !isLast, second * 1_000 < now + Self.marginMilliseconds {
                guard part.isEmpty else { return part }
                isLast = true
            }
            guard second >= now / 1_000 else { break }
            let scale = isLast ? Self.lastPartsMax : 1
            while let field = fieldsBySecond[second]?.last {
                bytes += field.byteCount
                let isFull = part.count == scale * RDBFormat.partElementsMax || bytes > scale * RDBFormat.partBytesMax
                if isFull, !part.isEmpty {
                    guard isLast else { return part }
                    throw ServiceError(.timeout, "too many fields expired during RESTORE, so it did nothing; try again")
                }
                part.append(field)
                fieldsBySecond[second]?.removeLast()
                memoryBytes -= field.byteCount + Self.overheadBytes
            }
            fieldsBySecond[second] = nil
        }
        self = ExpiringFields()
        return part
    }
}
