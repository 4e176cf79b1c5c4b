import KVBase

/// The largest keys and the space used by each key prefix, among the keys that a scan has read so far.
///
/// Sizes count one replica, before compression. Writes continue during a scan, so it is not a snapshot.
public struct BigKeys: Codable, Sendable, Equatable {
    /// A large key.
    public struct Key: Codable, Sendable, Equatable {
        /// The key's name in base64.
        public let key: String
        /// The name as text; nil if it is not valid UTF-8.
        public let keyUtf8: String?
        /// The number of the key's database.
        public let database: Int
        /// The type as Redis's TYPE command names it.
        public let type: String
        /// The size of the name, the value and a collection's indexes.
        public let bytes: UInt64
        /// The number of fields, members or entries; nil for a string.
        public let elements: UInt64?
        /// The length of a string that is stored in pages, including its zeros; nil for other values.
        public let length: UInt64?

        package init(
            name: [UInt8],
            database: Int,
            type: String,
            bytes: UInt64,
            elements: UInt64?,
            length: UInt64? = nil
        ) {
            self.length = length
            (key, keyUtf8) = (Base64.encode(name), String(validating: name, as: UTF8.self))
            (self.database, self.type, self.bytes, self.elements) = (database, type, bytes, elements)
        }
    }

    /// A group of keys; each key counts only for its longest prefix.
    public struct Prefix: Codable, Sendable, Equatable {
        /// The common start of the names, in base64.
        public let prefix: String
        /// The same bytes as text; nil if they are not valid UTF-8.
        public let prefixUtf8: String?
        /// The number of the keys' database.
        public let database: Int
        /// The number of keys.
        public let keyCount: UInt64
        /// The size of the keys.
        public let bytes: UInt64

        package init(name: [UInt8], database: Int, keyCount: UInt64, bytes: UInt64) {
            (prefix, prefixUtf8) = (Base64.encode(name), String(validating: name, as: UTF8.self))
            (self.database, self.keyCount, self.bytes) = (database, keyCount, bytes)
        }
    }

    /// A shard that could not be read to its end.
    public struct MissingShard: Codable, Sendable, Equatable {
        /// The shard's number.
        public let shard: String
        /// Why each of its replicas failed.
        public let reason: String

        package init(shard: String, reason: String) { (self.shard, self.reason) = (shard, reason) }
    }

    /// The id with which the scan is continued.
    public package(set) var scan: String
    /// Whether every shard has been read or is listed in `missingShards`.
    public package(set) var isFinished = false
    /// The number of shards in the cluster.
    public package(set) var shardCount = 0
    /// The number of shards that were read to their end.
    public package(set) var finishedShards = 0
    /// The number of matching keys.
    public package(set) var keyCount: UInt64 = 0
    /// The size of the matching keys.
    public package(set) var bytes: UInt64 = 0
    /// The largest keys, in descending order of size.
    public package(set) var keys: [Key] = []
    /// The largest prefixes, in descending order of size.
    public package(set) var prefixes: [Prefix] = []
    /// Whether small prefixes were dropped to save memory; if so, a prefix may be missing or larger than shown.
    public package(set) var prefixesAreLowerBounds = false
    /// The shards that no replica could read.
    public package(set) var missingShards: [MissingShard] = []

    package init(scan: String) { self.scan = scan }
}

extension BigKeys.Key: OmitsNulls {}
extension BigKeys.Prefix: OmitsNulls {}
