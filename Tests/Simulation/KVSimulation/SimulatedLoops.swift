import KVEnvironment

/// Parallel loops in one thread: the jobs of a round run one after the other, in a random order.
package final class SimulatedLoops: ParallelLoops {
    package let count: Int
    private let randomness: SeededRandomness

    package init(count: Int, _ randomness: SeededRandomness) {
        self.count = count
        self.randomness = randomness
    }

    package func run(_ loops: [Int], _ job: @escaping @Sendable (_ loop: Int, _ runner: Int) -> Void) {
        var waiting = loops
        while !waiting.isEmpty {
            let loop = waiting.remove(at: randomness.below(waiting.count))
            job(loop, loop)
        }
    }
}
