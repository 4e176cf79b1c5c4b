import KVLinearizability
import Testing

@Suite("Strict serializability of transactions")
struct SerializabilityTests {
    private typealias Step = SerializabilityChecker.Step
    private typealias Transaction = SerializabilityChecker.Transaction

    private func done(_ span: ClosedRange<UInt64>, _ steps: Step..., reads: [[Int]] = []) -> Transaction {
        Transaction(
            process: 0,
            key: "",
            call: steps,
            invokedAt: span.lowerBound,
            outcome: .completed(at: span.upperBound, reads)
        )
    }

    private func ended(_ outcome: Transaction.Outcome, _ steps: Step...) -> Transaction {
        Transaction(process: 0, key: "", call: steps, invokedAt: 0, outcome: outcome)
    }

    private func anomaly(_ history: [Transaction]) -> SerializabilityChecker.Anomaly.Kind? {
        do { try SerializabilityChecker.check(history) } catch { return error.kind }
        return nil
    }

    @Test func `a read must see a transaction that ended before it began, but need not see a concurrent one`() {
        let write = done(0...5, .append("x", 1))
        #expect(anomaly([write, done(6...7, .read("x"), reads: [[]])]) == .cycle)
        #expect(anomaly([write, done(4...7, .read("x"), reads: [[]])]) == nil)
        #expect(anomaly([write, done(6...7, .read("x"), reads: [[1]])]) == nil)
    }

    @Test func `half of a transaction is never visible, even if its outcome is unknown`() {
        let torn = done(0...9, .read("x"), .read("y"), reads: [[1], []])
        #expect(anomaly([done(0...9, .append("x", 1), .append("y", 2)), torn]) == .cycle)
        #expect(anomaly([ended(.unknown, .append("x", 1), .append("y", 2)), torn]) == .cycle)
    }

    @Test func `a transaction with an unknown outcome may take effect late or never`() {
        let history = [ended(.unknown, .append("x", 1)), done(10...11, .read("x"), reads: [[]])]
        #expect(anomaly(history) == nil)
        #expect(anomaly(history + [done(20...21, .read("x"), reads: [[1]])]) == nil)
    }

    @Test func `write skew and a lost update are cycles`() {
        let first = done(0...9, .read("x"), .append("y", 1), reads: [[]])
        #expect(anomaly([first, done(0...9, .read("y"), .append("x", 2), reads: [[]])]) == .cycle)
        let updates = [1, 2].map { done(0...9, .read("x"), .append("x", $0), reads: [[]]) }
        #expect(anomaly(updates) == .cycle)
    }

    @Test func `two keys must agree on the order of two transactions`() {
        let writes = [1, 2].map { done(0...9, .append("x", $0), .append("y", $0)) }
        #expect(anomaly(writes + [done(10...11, .read("x"), .read("y"), reads: [[1, 2], [2, 1]])]) == .cycle)
    }

    @Test func `impossible reads are named by their kind`() {
        let writes = [done(0...9, .append("x", 1)), done(0...9, .append("x", 2)), ended(.failed, .append("x", 3))]
        func read(_ lists: [Int]...) -> [Transaction] { writes + lists.map { done(0...9, .read("x"), reads: [$0]) } }
        #expect(anomaly(read([1, 4])) == .foreignElement)
        #expect(anomaly(read([1, 1])) == .foreignElement)
        #expect(anomaly(read([3])) == .abortedRead)
        #expect(anomaly(read([1, 2], [2])) == .divergentReads)
        #expect(anomaly([done(0...9, .append("x", 1), .read("x"), reads: [[]])]) == .internalOrder)
        #expect(anomaly([done(0...9, .read("x"), .append("x", 1), reads: [[1]])]) == .internalOrder)
    }

    @Test func `a report lists the transactions of the cycle, and no others`() {
        let history = [
            done(0...1, .append("y", 7)), done(2...3, .append("x", 1)), done(4...5, .read("x"), reads: [[]]),
        ]
        let report = #expect(throws: SerializabilityChecker.Anomaly.self) { try SerializabilityChecker.check(history) }
        #expect(report?.description.split(separator: "\n").count == 4)
        #expect(
            report?.description.split(separator: "it misses an append to x", omittingEmptySubsequences: false).count
                == 2
        )
    }

    @Test func `the checker agrees with a search of all orders`() {
        var valid = 0
        for seed in 1...3_000 as ClosedRange<UInt64> {
            let history = randomHistory(seed)
            let exists = hasOrder(history, after: [:])
            #expect((anomaly(history) == nil) == exists, "seed \(seed): \(history)")
            if exists { valid += 1 }
        }
        #expect((300...2_700).contains(valid))
    }

    /// Generates a history of four serial transactions, with random faults.
    ///
    /// Some reads miss an element, and the timestamps may contradict the serial order.
    private func randomHistory(_ seed: UInt64) -> [Transaction] {
        var state = seed &* 0x9e37_79b9_7f4a_7c15
        func below(_ bound: UInt64) -> UInt64 {
            state = state &* 6_364_136_223_846_793_005 &+ 1_442_695_040_888_963_407
            return (state >> 33) % bound
        }
        var lists: [String: [Int]] = [:]
        return (0..<4).map { number in
            var (steps, reads) = ([Step](), [[Int]]())
            for position in 0...Int(below(3)) {
                let key = below(2) == 0 ? "x" : "y"
                if below(2) == 0 {
                    steps.append(.read(key))
                    reads.append(lists[key, default: []].dropLast(below(5) == 0 ? 1 : 0))
                } else {
                    steps.append(.append(key, 10 * number + position))
                    lists[key, default: []].append(10 * number + position)
                }
            }
            let start = below(10)
            let outcome: Transaction.Outcome = below(6) == 0 ? .unknown : .completed(at: start + below(10), reads)
            return Transaction(process: number, key: "", call: steps, invokedAt: start, outcome: outcome)
        }
    }

    private func hasOrder(_ rest: [Transaction], after lists: [String: [Int]]) -> Bool {
        guard let firstEnd = rest.compactMap(\.completedAt).min() else { return true }
        return rest.contains { next in
            var (lists, reads) = (lists, [[Int]]())
            for step in next.call {
                switch step {
                case .append(let key, let element): lists[key, default: []].append(element)
                case .read(let key): reads.append(lists[key, default: []])
                }
            }
            if case .completed(_, let seen) = next.outcome, seen != reads { return false }
            return next.invokedAt <= firstEnd && hasOrder(rest.filter { $0.process != next.process }, after: lists)
        }
    }
}
