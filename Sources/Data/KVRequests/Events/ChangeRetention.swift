/// How much of the history a cluster keeps; a change is dropped when it is beyond either limit.
package struct ChangeRetention: Sendable, Hashable {
    package var milliseconds: UInt64
    /// For the whole cluster, not counting replicas; the shards have equal shares.
    package var bytes: UInt64

    /// One hour and 1 GiB.
    package static let standard = ChangeRetention(milliseconds: 3_600_000, bytes: 1 << 30)

    package init(milliseconds: UInt64, bytes: UInt64) { (self.milliseconds, self.bytes) = (milliseconds, bytes) }
}
