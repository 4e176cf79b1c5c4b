import KVEnvironment

/// The part of a tablet's options that compactions and flushes need; `TabletOptions` documents each one.
struct CompactionOptions: Sendable {
    // For choosing tables.
    let levelZeroCompactAt: Int
    let baseLevelBytes: UInt64
    let levelMultiplier: UInt64
    let tableBytes: UInt64
    let reclaimBytesMin: UInt64

    // For writing tables.
    let blockBytes: Int
    let restartInterval: Int
    let expiry: RowExpiry?
    let clock: any Clock
    let randomness: any Randomness
}
