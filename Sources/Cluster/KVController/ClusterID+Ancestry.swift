package import KVBase

// A recovered cluster's id encodes its parent and grandparent, so any handshake reveals the ancestry.
//
// - `high` is a tag of 12 bits, `sharedUntilMs` in seconds in 33 bits, and 19 random bits. Older releases drew all 64 bits.
// - `low` is a 32-bit digest of the parent's id, followed by the upper half of the parent's `low`.

extension ClusterID {
    private static let timeTag: UInt64 = 0xd47
    private static let timeMask: UInt64 = 1 << 33 - 1

    /// The id for a cluster that is recovered from this one, and that lacks its writes after `sharedUntilMs`.
    package func successor(random: UInt64, sharedUntilMs: UInt64? = nil) -> ClusterID {
        let timed = sharedUntilMs.map { Self.timeTag << 52 | ($0 / 1_000 & Self.timeMask) << 19 | random & 0x7_ffff }
        return ClusterID(high: (timed ?? random) | 1, low: digest << 32 | low >> 32)
    }

    /// When the histories of this recovered cluster and its parent part, in milliseconds since 1970; nil if unknown.
    package var sharedUntilMs: UInt64? { high >> 52 == Self.timeTag ? (high >> 19 & Self.timeMask) * 1_000 : nil }

    /// Whether this cluster was recovered directly from `other`.
    package func isChild(of other: ClusterID) -> Bool { low >> 32 == other.digest }

    /// Whether this cluster was recovered from `other`, in one or two recoveries.
    package func descends(from other: ClusterID) -> Bool { ancestors.contains(other.digest) }

    package func sharesAncestor(with other: ClusterID) -> Bool {
        ancestors.contains(where: other.ancestors.contains)
    }

    private var ancestors: [UInt64] { [low >> 32, low & 0xffff_ffff].filter { $0 != 0 } }

    private var digest: UInt64 { UInt64(CRC32C.checksum(Array(description.utf8)) | 1) }
}
