/// Limits how often a client that repeats a blocking XREADGROUP on many empty streams resets its idle time.
///
/// Each reset is a replicated write to every stream.
struct ConsumerNotePace {
    private static let streamsMin = 8
    private static let nanosecondsPerStream: UInt64 = 20_000_000
    private static let nanosecondsMax: UInt64 = 5_000_000_000

    private var last: (wordsHash: Int, sentAt: UInt64)?

    /// Whether the command with these options and keys must reset the idle time.
    func isDue(for words: [[UInt8]], streamCount: Int, at now: UInt64) -> Bool {
        guard streamCount >= Self.streamsMin, let last, last.wordsHash == words.hashValue else { return true }
        return now >= last.sentAt + min(UInt64(streamCount) * Self.nanosecondsPerStream, Self.nanosecondsMax)
    }

    mutating func noteSent(for words: [[UInt8]], at now: UInt64) { last = (words.hashValue, now) }
}
