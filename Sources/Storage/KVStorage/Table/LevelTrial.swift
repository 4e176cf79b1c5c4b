/// Chooses between two zstd levels for a table's data blocks, by compressing sample blocks at both levels.
///
/// The dense level adds Huffman coding, which makes a block up to three times as slow to read. Text and JSON shrink by
/// a quarter in return, but data that is close to random shrinks much less.
struct LevelTrial {
    static let fastLevel = -1
    static let denseLevel = 1
    private static let blocksPerTrial = 64
    /// Only this much of a long block is tried.
    private static let sampleBytesMax = 32 << 10

    private var blockCount = 0
    /// The compressed sizes of the sampled blocks, as running sums that are halved before each new sample.
    private var fastBytes = 0
    private var denseBytes = 0

    /// The codec for the table's next block.
    ///
    /// `denseLevel` is chosen if its output is at least 20 % smaller than the output of `fastLevel`.
    mutating func codec(for raw: ByteView, _ compressor: Compressor) -> BlockCodec {
        if blockCount.isMultiple(of: Self.blocksPerTrial) {
            let raw = ByteView(raw.base, min(raw.count, Self.sampleBytesMax))
            fastBytes = fastBytes / 2 + (compressor.compress(raw, .zstd(level: Self.fastLevel)) ?? raw).count
            denseBytes = denseBytes / 2 + (compressor.compress(raw, .zstd(level: Self.denseLevel)) ?? raw).count
        }
        blockCount += 1
        return .zstd(level: denseBytes <= fastBytes - fastBytes / 5 ? Self.denseLevel : Self.fastLevel)
    }
}
