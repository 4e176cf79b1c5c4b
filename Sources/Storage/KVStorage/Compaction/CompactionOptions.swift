import KVEnvironment

/// The part of a tablet's options that compactions and flushes need; `TabletOptions` documents each one.
struct CompactionOptions: Sendable {
    // For choosing tables.
    let levelZeroCompactAt: Int
    let levelZeroSlowAt: Int
    let baseLevelBytes: UInt64
    let levelMultiplier: UInt64
    let tableBytes: UInt64
    let reclaimBytesMin: UInt64

    // For writing tables.
    let blockBytes: Int
    let restartInterval: Int
    let expiry: RowExpiry?
    let values: RowValues?
    /// `Int.max` if no value may move into a value file.
    var separatedBytesMin: Int
    let valueCodec: BlockCodec
    /// Nil if the tablet may not partition an index.
    let wholeIndexBytesMax: Int?
    let partitionBytes: Int
    let clock: any Clock
    let randomness: any Randomness
}
