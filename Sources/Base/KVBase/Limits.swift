/// Limits shared by the storage formats and all protocol servers.
///
/// Settings can never exceed these maximums.
package enum Limits {
    /// The longest key that any format holds, in bytes.
    package static let keyBytesMax = 64 * 1024
    /// The default limit on a key's length, in bytes.
    package static let keyBytesDefault = 4 * 1024
    /// The longest element, and the longest string that is stored in one row, in bytes.
    package static let valueBytesMax = 16 * 1024 * 1024
    /// The default limit on a message's length, in bytes.
    package static let valueBytesDefault = 4 * 1024 * 1024
    /// The longest string in pages, in bytes; as in Redis, its bits have offsets below 2³².
    package static let stringBytesMax = 512 << 20
    /// The default limit on the stored bytes of a string.
    package static let stringBytesDefault = 128 << 20
    /// The longest write batch, in bytes: the longest key and value, plus room for framing.
    package static let batchBytesMax = valueBytesMax + keyBytesMax + 4 * 1024
    /// The maximum size of a log entry in bytes; a peer message must be able to carry this much.
    ///
    /// An almost full entry must still have room for one more write or atomic group of writes, which can take
    /// `batchBytesMax`.
    package static let entryBytesMax = batchBytesMax + (2 << 20)
    /// The maximum total size of the rows that one entry writes to one tablet.
    ///
    /// The rows can be larger than the entry, because a short command may rewrite a long value.
    package static let stagedBytesMax = 3 * batchBytesMax
    /// The maximum number of bytes that an entry's collection commands write to one tablet, in addition to
    /// `stagedBytesMax`.
    package static let stagedCollectionBytesMax = 64 << 20
    /// The highest configurable limit on the bytes written by one script or multi-slot request.
    package static let atomicBytesMax = 512 << 20
    /// The maximum size in bytes of the batch that one entry writes to one tablet.
    ///
    /// It allows for the rows of the largest atomic write, plus the change history, which stores their keys again.
    package static let appliedBytesMax = 4 * atomicBytesMax + stagedBytesMax
    /// The default number of shards in a new cluster.
    package static let shardCountDefault = 16
}
