/// Chooses between two zstd levels for the data blocks of one table, by compressing some of them both ways.
///
/// The dense level adds Huffman coding, which makes a block up to three times as slow to read. Text and JSON shrink
/// by a quarter in return, but data that is close to random shrinks much less.
struct LevelTrial {
    static let fastLevel = -1
    static let denseLevel = 1
    private static let blocksPerTrial = 64

    private var blockCount = 0
    /// The sizes from the trials so far; each trial halves the weight of those before it.
    private var fastBytes = 0
    private var denseBytes = 0

    /// The codec for the table's next block.
    ///
    /// The dense level is chosen if its output is at least a fifth smaller than that of the fast level.
    mutating func codec(for raw: ByteView, _ compressor: Compressor) -> BlockCodec {
        if blockCount.isMultiple(of: Self.blocksPerTrial) {
            fastBytes = fastBytes / 2 + (compressor.compress(raw, .zstd(level: Self.fastLevel)) ?? raw).count
            denseBytes = denseBytes / 2 + (compressor.compress(raw, .zstd(level: Self.denseLevel)) ?? raw).count
        }
        blockCount += 1
        return .zstd(level: denseBytes <= fastBytes - fastBytes / 5 ? Self.denseLevel : Self.fastLevel)
    }
}
