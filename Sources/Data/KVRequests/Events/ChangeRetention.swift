/// The age and size limits of the change history; old changes are dropped when either limit is exceeded.
package struct ChangeRetention: Sendable, Hashable {
    package var milliseconds: UInt64
    /// The size limit for the whole cluster, before replication; each shard's share is proportional to its slots.
    package var bytes: UInt64

    /// The default retention of one hour and 1 GiB.
    package static let standard = ChangeRetention(milliseconds: 3_600_000, bytes: 1 << 30)

    package init(milliseconds: UInt64, bytes: UInt64) { (self.milliseconds, self.bytes) = (milliseconds, bytes) }
}
