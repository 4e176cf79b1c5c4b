package import KVRequests

/// One element of a collection; a string counts as one element.
package struct RedisElement: Equatable, Sendable {
    /// The field of a hash, the member of a set or a sorted set, the element of a list, or the string.
    package var member: [UInt8]
    /// The value of a hash's field.
    package var value: [UInt8]
    /// The score in a sorted set; never NaN.
    package var score: Double
    /// When a hash's field expires, in milliseconds since 1970; 0 for never.
    package var expiresAt: UInt64

    package init(_ member: [UInt8], value: [UInt8] = [], score: Double = 0, expiresAt: UInt64 = 0) {
        self.member = member
        self.value = value
        self.score = score
        self.expiresAt = expiresAt
    }

    package var byteCount: Int { member.count + value.count }
}

/// A key of Redis, without its value.
package struct RedisKey: Equatable, Sendable {
    package var name: [UInt8]
    package var database: UInt64
    /// In milliseconds since 1970; 0 for never.
    package var expiresAt: UInt64

    package init(_ name: [UInt8], database: UInt64 = 0, expiresAt: UInt64 = 0) {
        self.name = name
        self.database = database
        self.expiresAt = expiresAt
    }
}

/// A non-empty chunk of one value's elements.
package struct RDBPart: Equatable, Sendable {
    package var key: RedisKey
    package var type: ValueType
    package var elements: [RedisElement]
    package var isFirst: Bool
    package var isLast: Bool

    package init(key: RedisKey, type: ValueType, elements: [RedisElement], isFirst: Bool, isLast: Bool) {
        (self.key, self.type, self.elements, self.isFirst, self.isLast) = (key, type, elements, isFirst, isLast)
    }
}

package enum RDBItem: Equatable, Sendable {
    /// One part of a value.
    ///
    /// All parts of a value are consecutive, with no other items between them.
    case part(RDBPart)
    /// A value of the module type with this name.
    case moduleValue(RedisKey, type: String)
    /// A value of Redis's array type.
    case array(RedisKey)
    /// The preceding key has extra data, which kv cannot store.
    case attachment(RedisKey, RDBAttachment)
    /// The value is a string over the reader's limit, or has an element longer than `RDBFormat.elementBytesMax`.
    ///
    /// No more parts of its value follow.
    case tooLarge(RedisKey)
    /// A running server cannot supply the value; no more parts of it follow.
    case unreadable(RedisKey, reason: String)
    /// Module data that does not belong to any key.
    case moduleData(type: String)
    case functionLibrary(name: String, source: [UInt8])

    /// The key to which the item belongs, if any.
    package var key: RedisKey? {
        switch self {
        case .part(let part): part.key
        case .moduleValue(let key, _), .array(let key), .attachment(let key, _), .tooLarge(let key),
            .unreadable(let key, _):
            key
        case .moduleData, .functionLibrary: nil
        }
    }
}

/// Data that Redis keeps with a key, and that this store has no place for.
package enum RDBAttachment: Sendable {
    case moduleMetadata
    /// The ids by which `XADD … IDMP` recognizes a repeated entry.
    case idempotencyIDs
}

/// The facts that an RDB file gives about its source, such as whether it holds only part of the data.
package struct RDBOrigin: Equatable, Sendable {
    /// Whether a cluster node wrote the file; servers before Redis 7.4 and Valkey 8 do not record this.
    package var isClusterNode = false
    /// Whether this is the base file of an AOF directory, whose other files hold the later changes.
    package var isAppendOnlyBase = false
    /// The database that is selected in the replication stream after this snapshot.
    ///
    /// It is needed because a replica that relays its master's stream does not repeat the SELECT.
    package var streamDatabase: UInt64 = 0

    mutating func note(property name: [UInt8], value: [UInt8]) {
        switch String(decoding: name, as: UTF8.self) {
        case "aof-base": isAppendOnlyBase = value != [UInt8(ascii: "0")]
        case "repl-stream-db": streamDatabase = UInt64(String(decoding: value, as: UTF8.self)) ?? 0
        case "slot-info", "cluster-asm-task": isClusterNode = true
        default: break
        }
    }
}

package enum RDBError: Error, CustomStringConvertible {
    case notRDB
    /// An unsupported record, which cannot be skipped because its length is unknown.
    case unsupported(String, offset: UInt64)
    case truncated(offset: UInt64)
    case damaged(String, offset: UInt64)
    case wrongChecksum
    /// The source of the bytes threw this error.
    case unreadable(any Error)

    package var description: String {
        switch self {
        case .notRDB: "the data does not start with REDIS or VALKEY and a version"
        case .unsupported(let what, let offset): "\(what) before byte \(offset) can be neither read nor skipped"
        case .truncated(let offset): "the data ends too early, after \(offset) bytes"
        case .damaged(let what, let offset): "the data is damaged before byte \(offset): \(what)"
        case .wrongChecksum: "the data is damaged: its checksum is wrong"
        case .unreadable(let error): "\(error)"
        }
    }
}
