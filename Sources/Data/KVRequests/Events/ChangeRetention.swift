/// How much of the history a cluster keeps; a change is dropped when it is beyond either limit.
package struct ChangeRetention: Sendable, Hashable {
    package var milliseconds: UInt64
    /// For the whole cluster, not counting replicas; the shards have equal shares.
    package var bytes: UInt64

    /// One hour and 1 GiB.
    package static let standard = ChangeRetention(milliseconds: 3_600_000, bytes: 1 << 30)

    package init(milliseconds: UInt64, bytes: UInt64) { (self.milliseconds, self.bytes) = (milliseconds, bytes) }
}

/// The setting of the change stream, and how much history there is.
package struct ChangeStatus: Sendable, Equatable {
    /// Nil while the stream is off.
    package var retention: ChangeRetention?
    /// The bytes of the changes that are kept, not counting replicas.
    package var keptBytes: UInt64 = 0
    /// The time of the oldest change that is kept, in milliseconds since 1970; nil if there is none.
    package var oldestTime: UInt64?
    /// The ends of the history; nil while the stream is off.
    package var oldest: ChangePosition?
    package var newest: ChangePosition?
    /// How many queries are open at the node that answers.
    package var watches = 0

    package init(retention: ChangeRetention? = nil) { self.retention = retention }
}
