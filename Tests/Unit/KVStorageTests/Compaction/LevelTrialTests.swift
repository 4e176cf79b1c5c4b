import KVSimulation
import Testing

@testable import KVStorage

struct LevelTrialTests {
    private static let fast = BlockCodec.zstd(level: LevelTrial.fastLevel)
    private static let dense = BlockCodec.zstd(level: LevelTrial.denseLevel)

    /// Returns the codec chosen for each block.
    ///
    /// Block `i` has random bytes with `alphabets[i]` distinct values.
    private func choices(alphabets: [UInt64]) -> [BlockCodec] {
        let (random, compressor) = (SeededRandomness(seed: 3), Compressor())
        var trial = LevelTrial()
        return alphabets.map { alphabet in
            let block = (0..<2048).map { _ in UInt8(random.next() % alphabet) }
            return block.withView { trial.codec(for: $0, compressor) }
        }
    }

    @Test func `hexadecimal digits are worth the dense level, but printable or binary noise is not`() {
        #expect(choices(alphabets: [16, 16]) == [Self.dense, Self.dense])
        #expect(choices(alphabets: [95, 95]) == [Self.fast, Self.fast])
        #expect(choices(alphabets: [256, 256]) == [Self.fast, Self.fast])
    }

    @Test func `the choice follows the data through a table`() {
        let found = choices(alphabets: [256, 16, 256].flatMap { repeatElement($0, count: 200) })
        #expect([found[199], found[399], found[599]] == [Self.fast, Self.dense, Self.fast])
    }
}
