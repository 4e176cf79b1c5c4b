/// Decides how many keys to DUMP in one pipeline.
///
/// Redis buffers a pipeline's replies, and they count towards its `maxmemory`. Too many of them make it evict keys or
/// refuse writes.
struct PipelineBudget {
    static let bytesMax: UInt64 = 1 << 20
    private static let keysMax = 128
    /// Allows 16 keys of unknown size in a pipeline, which limits the harm if large values follow small ones.
    private static let guessBytesMin = bytesMax / 16

    /// The assumed size of a value that Redis has not measured; it follows the largest recent reply.
    private var guessBytes = PipelineBudget.bytesMax

    /// How many of the next keys fit into a pipeline, given their sizes if known; the first key always fits.
    func keyCount(ofSizes sizes: ArraySlice<UInt64?>) -> Int {
        var (count, left) = (0, Self.bytesMax)
        for size in sizes.prefix(Self.keysMax) {
            let bytes = size ?? guessBytes
            guard bytes <= left else { return max(count, 1) }
            (count, left) = (count + 1, left - bytes)
        }
        return count
    }

    mutating func notePipeline(largestReplyBytes: UInt64) {
        guessBytes = max(guessBytes - guessBytes / 8, min(largestReplyBytes, Self.bytesMax), Self.guessBytesMin)
    }
}
