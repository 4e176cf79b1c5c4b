/// How much of the history a cluster keeps; a change is dropped when it is beyond either limit.
package struct ChangeRetention: Sendable, Hashable {
    package var milliseconds: UInt64
    /// The size limit for the whole cluster, before replication; it is divided equally among the shards.
    package var bytes: UInt64

    /// One hour and 1 GiB.
    package static let standard = ChangeRetention(milliseconds: 3_600_000, bytes: 1 << 30)

    package init(milliseconds: UInt64, bytes: UInt64) { (self.milliseconds, self.bytes) = (milliseconds, bytes) }
}
