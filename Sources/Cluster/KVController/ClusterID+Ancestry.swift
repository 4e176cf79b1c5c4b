package import KVBase

// A recovered cluster's id encodes its parent and grandparent, so any handshake reveals the ancestry.
//
// - `high` is 64 random bits.
// - `low` is a 32-bit digest of the parent's id, followed by the upper half of the parent's `low`.

extension ClusterID {
    /// The id for a cluster that is recovered from this one.
    package func successor(random: UInt64) -> ClusterID {
        ClusterID(high: random | 1, low: digest << 32 | low >> 32)
    }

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
