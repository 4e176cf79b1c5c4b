import KVBase
import KVEtcd

// The layout of etcd's bbolt database. Integers in keys are big-endian. docs/formats/etcd-snapshot.md
//
//   file       database · SHA-256 of the database
//   key        place · ['t' for a deletion]    KeyValue
//   lease      u64 id                          Lease
//   meta       name of a compaction            place
//   place      u64 revision · '_' · u64 position

package enum EtcdSnapshotFormat {
    package static let hashBytes = 32
    /// etcd's tools take a file to have a hash if this leaves a remainder of `hashBytes`.
    static let sectorBytes = 512

    static let changesBucket = "key"
    static let leasesBucket = "lease"
    static let metaBucket = "meta"
    /// The other buckets of an etcd member, which kv leaves empty and does not read.
    static let otherBuckets = ["alarm", "auth", "authRoles", "authUsers", "cluster", "members", "members_removed"]
    /// The keys in the bucket `meta` that hold the compacted revision, in ascending order.
    static let compactionKeys = ["finishedCompactRev", "scheduledCompactRev"]
    static let storageVersionKey = "storageVersion"

    static let keyBytesMax = placeBytes + 1
    private static let placeBytes = 17
    private static let separator = UInt8(ascii: "_")
    private static let deletionMark = UInt8(ascii: "t")

    static func key(of place: EtcdPlace, isDeletion: Bool = false) -> [UInt8] {
        var key: [UInt8] = []
        key.reserveCapacity(keyBytesMax)
        key.append(littleEndian: place.revision.byteSwapped)
        key.append(separator)
        key.append(littleEndian: UInt64(place.position).byteSwapped)
        if isDeletion { key.append(deletionMark) }
        return key
    }

    static func key(ofLease id: Int64) -> [UInt8] { withUnsafeBytes(of: id.bigEndian) { Array($0) } }

    /// Decodes a key of the bucket `key`; nil if it is malformed.
    static func place(in key: ArraySlice<UInt8>) -> (revision: Int64, isDeletion: Bool)? {
        let isDeletion = key.count == placeBytes + 1 && key.last == deletionMark
        guard key.count == placeBytes || isDeletion, key[key.startIndex + 8] == separator else { return nil }
        let revision = key.prefix(8).reduce(Int64(0)) { $0 << 8 | Int64($1) }
        return revision >= 0 ? (revision, isDeletion) : nil
    }
}
