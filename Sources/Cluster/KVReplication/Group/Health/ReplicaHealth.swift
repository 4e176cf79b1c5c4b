package import KVBase

/// Detects replicas whose state differs from the majority's.
///
/// Each replica samples a digest of its state at regular indexes and when idle. Heartbeats carry the samples:
///
///     follower ── answer to a heartbeat: (index, digest) ──▶ leader: finds the majority's digest at that index
///     follower ◀─ heartbeat: (index, agreed digest) ──────── leader
///       A follower with a different digest at that index is wrong.
///
/// Without a majority, as with two voters, a difference only raises an alarm.
package struct ReplicaHealth: Sendable {
    /// A digest of a replica's state at an index.
    package struct Sample: Sendable, Equatable {
        /// The applied index.
        package let index: LogIndex
        /// The hash of the replica's state, which is always below `digestMax`.
        package let digest: UInt64

        package init(index: LogIndex, digest: UInt64) {
            self.index = index
            self.digest = digest & (ReplicaHealth.digestMax - 1)
        }
    }

    /// The number of entries between samples; a sample is also taken when the group becomes idle.
    package static let interval: LogIndex = 64
    /// Digests are masked to stay below this value, because numbers in messages must be below 2⁶².
    package static let digestMax: UInt64 = 1 << 61
    fileprivate static let samplesMax = 32

    private(set) var own: [Sample] = []
    /// The highest index at which a majority is known to have the same state as this replica.
    private(set) var verifiedIndex: LogIndex = 0

    package init() {}

    package var newest: Sample? { own.last }

    /// Records a sample of this replica's state.
    package mutating func note(_ sample: Sample) { own.note(sample) }

    /// Discards all samples, for example after a snapshot replaced the state.
    package mutating func reset() { self = ReplicaHealth() }

    /// Whether this replica has a different digest than the majority at the same index.
    package func contradicts(_ majority: Sample) -> Bool {
        own.contains { $0.index == majority.index && $0.digest != majority.digest }
    }

    /// Advances `verifiedIndex` if this replica computed the same digest as the majority at the same log index.
    mutating func verify(against majority: Sample) {
        if own.contains(majority) { verifiedIndex = max(verifiedIndex, majority.index) }
    }
}

extension [ReplicaHealth.Sample] {
    /// Adds one replica's newest sample; if its index does not advance, the replica's state was replaced.
    mutating func note(_ sample: Element) {
        if let last, last.index >= sample.index { removeAll() }
        append(sample)
        if count > ReplicaHealth.samplesMax { removeFirst() }
    }
}
