/// The change stream's retention settings, and how much history it currently holds.
public struct ChangeStatus: Sendable, Equatable, Codable {
    /// The limits of the history; a change is dropped when it is beyond either limit.
    public struct Retention: Sendable, Equatable, Codable {
        /// How long a change is kept.
        public var milliseconds: UInt64
        /// The size limit for the whole cluster's history, counting only one replica of each shard.
        public var bytes: UInt64

        package init(milliseconds: UInt64, bytes: UInt64) {
            self.milliseconds = milliseconds
            self.bytes = bytes
        }
    }

    /// Whether the stream is on.
    public var enabled: Bool
    /// The limits; nil while the stream is off.
    public var retention: Retention?
    /// The total size of the retained changes, counting only one replica of each shard.
    public var keptBytes: UInt64 = 0
    /// The time of the oldest change that is kept, in milliseconds since 1970; nil if there is none.
    public var oldestTime: UInt64?
    /// The oldest position of the change stream in text form, or nil while the stream is off.
    public var oldest: String?
    /// The newest position of the change stream in text form, or nil while the stream is off.
    public var newest: String?
    /// The number of consumers that are waiting for changes on the node that sent this status.
    public var watches: Int = 0

    package init(retention: Retention? = nil) {
        self.enabled = retention != nil
        self.retention = retention
    }
}
