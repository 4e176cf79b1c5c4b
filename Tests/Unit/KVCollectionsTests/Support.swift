import KVFakeService
import KVRequests

/// SplitMix64, so that a seed repeats a run.
struct SeededGenerator: RandomNumberGenerator {
    var state: UInt64

    mutating func next() -> UInt64 {
        state &+= 0x9e37_79b9_7f4a_7c15
        let mixed = (state ^ (state >> 30)) &* 0xbf58_476d_1ce4_e5b9
        let again = (mixed ^ (mixed >> 27)) &* 0x94d0_49bb_1331_11eb
        return again ^ (again >> 31)
    }

    mutating func below(_ bound: Int) -> Int { Int(next() % UInt64(bound)) }
}

extension MemoryKeyspace {
    @discardableResult
    func callAsFunction(
        _ command: CollectionCommand,
        _ words: any CustomStringConvertible...
    ) throws -> CollectionResult {
        try run(command, words: words.map(\.description))
    }
}

extension CollectionResult {
    var text: String? { bytes.map { String(decoding: $0, as: UTF8.self) } }
    var texts: [String] { (values ?? []).compactMap { $0.text ?? $0.score.map(ScoreText.write) } }
    var number: Int? { integer.map(Int.init) }
}
