import KVBase

/// The busiest keys, slots, shards and clients of a cluster, estimated from samples of recent requests.
///
/// Each list starts with its busiest entry, and omits entries with too few samples to judge.
public struct HotKeys: Codable, Sendable, Equatable {
    /// An estimated rate of operations; a request counts once for each key that it uses.
    public struct Load: Codable, Sendable, Equatable {
        /// All operations per second.
        public let perSecond: UInt64
        /// The reads per second.
        public let readsPerSecond: UInt64
        /// The writes per second.
        public let writesPerSecond: UInt64
        /// The share of the cluster's operations, from 0 to 1.
        public let share: Double
        /// The number of samples behind the estimate, whose relative error is about 1 / √samples.
        public let samples: UInt64

        package init(readsPerSecond: UInt64, writesPerSecond: UInt64, share: Double, samples: UInt64) {
            (self.readsPerSecond, self.writesPerSecond) = (readsPerSecond, writesPerSecond)
            (perSecond, self.share, self.samples) = (readsPerSecond + writesPerSecond, share, samples)
        }
    }

    /// A busy key.
    public struct Key: Codable, Sendable, Equatable {
        /// The first 256 bytes of the key's name, in base64.
        public let key: String
        /// The same bytes as text; nil if they are not valid UTF-8.
        public let keyUtf8: String?
        /// The length of the whole name in bytes.
        public let keyLength: Int
        /// The number of the key's database.
        public let database: Int
        /// The key's hash slot.
        public let slot: Int
        /// The shard that owns the slot.
        public let shard: String
        /// The operations on the key.
        public let load: Load

        package init(name: [UInt8], length: Int, database: Int, slot: Int, shard: String, load: Load) {
            (key, keyUtf8, keyLength) = (Base64.encode(name), String(validating: name, as: UTF8.self), length)
            (self.database, self.slot, self.shard, self.load) = (database, slot, shard, load)
        }
    }

    /// A busy slot, which may consist of many quiet keys with a common hash tag.
    public struct Slot: Codable, Sendable, Equatable {
        /// The slot's number.
        public let slot: Int
        /// The shard that owns the slot.
        public let shard: String
        /// The first 256 bytes of the name of the slot's busiest key, in base64.
        public let key: String
        /// The same bytes as text; nil if they are not valid UTF-8.
        public let keyUtf8: String?
        /// The operations on all keys of the slot.
        public let load: Load

        package init(slot: Int, shard: String, name: [UInt8], load: Load) {
            (key, keyUtf8) = (Base64.encode(name), String(validating: name, as: UTF8.self))
            (self.slot, self.shard, self.load) = (slot, shard, load)
        }
    }

    /// A busy shard.
    public struct Shard: Codable, Sendable, Equatable {
        /// The shard's number.
        public let shard: String
        /// The group that owns the shard.
        public let group: String
        /// The node that leads the group; nil if none is known.
        public let leader: String?
        /// The operations on all keys of the shard.
        public let load: Load

        package init(shard: String, group: String, leader: String?, load: Load) {
            (self.shard, self.group, self.leader, self.load) = (shard, group, leader, load)
        }
    }

    /// A busy connection, or several connections of one host that have the same name and user.
    public struct Client: Codable, Sendable, Equatable {
        /// `resp`, `http` or `grpc`.
        public let transport: String
        /// `host:port` for one connection, and `host:*` for several.
        public let address: String
        /// The name from CLIENT SETNAME; empty if there is none.
        public let name: String
        /// The client's user.
        public let user: String
        /// The client's operations.
        public let load: Load

        package init(transport: String, address: String, name: String, user: String, load: Load) {
            (self.transport, self.address, self.name, self.user, self.load) = (transport, address, name, user, load)
        }
    }

    /// A member whose clients are not counted.
    public struct MissingNode: Codable, Sendable, Equatable {
        /// The node's id.
        public let node: String
        /// Why the node sent no samples.
        public let reason: String

        package init(node: String, reason: String) { (self.node, self.reason) = (node, reason) }
    }

    /// The shortest time that a node's samples cover, in milliseconds.
    ///
    /// It is below the requested window if a node is very busy or has just started.
    public package(set) var windowMs: UInt64
    /// One request in this many is sampled.
    public package(set) var samplingInterval: Int
    /// The operations of all nodes that answered.
    public package(set) var load: Load
    /// The busiest keys.
    public package(set) var keys: [Key] = []
    /// The busiest slots.
    public package(set) var slots: [Slot] = []
    /// The busiest shards.
    public package(set) var shards: [Shard] = []
    /// The busiest clients.
    public package(set) var clients: [Client] = []
    /// The members that did not answer.
    public package(set) var missingNodes: [MissingNode] = []

    package init(windowMs: UInt64, samplingInterval: Int, load: Load) {
        (self.windowMs, self.samplingInterval, self.load) = (windowMs, samplingInterval, load)
    }
}

extension HotKeys.Key: OmitsNulls {}
extension HotKeys.Slot: OmitsNulls {}
extension HotKeys.Shard: OmitsNulls {}
