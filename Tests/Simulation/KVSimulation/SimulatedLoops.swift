import KVEnvironment

/// Simulates parallel event loops on one thread, by running the jobs of each round sequentially in random order.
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
