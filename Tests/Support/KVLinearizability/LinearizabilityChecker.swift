/// Decides whether a concurrent history could have come from a correct, single-threaded object.
///
/// 1. Failed operations are dropped. The rest are split by key, because linearizability is a local property.
/// 2. `PartitionSearch` looks for a valid order for each key.
/// 3. The report shows the shortest failing prefix of the failing key with the fewest operations.
package struct LinearizabilityChecker<Model: SequentialModel>: Sendable {
    package typealias Operation = HistoryOperation<Model.Call, Model.Result>

    package enum Verdict: Sendable {
        /// Every key's operations have a valid sequential order.
        case linearizable
        /// A key has no valid order; the report shows the shortest failing prefix of its history.
        case violation(ViolationReport)
        /// No violation was found, but the search for this key exceeded its limit.
        case undecided(key: String)

        package var isLinearizable: Bool {
            if case .linearizable = self { true } else { false }
        }
    }

    private let model: Model
    private let configurationsMax: Int

    /// The checker gives up on a key after searching `configurationsMax` configurations.
    package init(_ model: Model, configurationsMax: Int = 5_000_000) {
        self.model = model
        self.configurationsMax = configurationsMax
    }

    /// Checks `history`, whose operations need not be sorted.
    package func check(_ history: [Operation]) -> Verdict {
        let partitions = Dictionary(grouping: history.filter { !$0.isFailed }, by: \.key)
            .mapValues { $0.sorted { $0.invokedAt < $1.invokedAt } }
            .sorted { ($0.value.count, $0.key) < ($1.value.count, $1.key) }
        var undecided: String?
        for (key, operations) in partitions {
            switch search(operations) {
            case .linearizable: continue
            case .violation: return .violation(report(key, operations))
            case .gaveUp: undecided = undecided ?? key
            }
        }
        return undecided.map { .undecided(key: $0) } ?? .linearizable
    }

    private func search(_ operations: [Operation]) -> PartitionSearch<Model>.Verdict {
        var search = PartitionSearch(model, operations)
        return search.run(configurationsMax: configurationsMax)
    }

    /// Reports the shortest failing prefix of a key's history.
    ///
    /// Bisection works, because every prefix of a linearizable history is linearizable.
    private func report(_ key: String, _ operations: [Operation]) -> ViolationReport {
        let moments = operations.compactMap(\.completedAt).sorted()
        var low = 0
        var high = moments.count - 1
        while low < high {
            let middle = (low + high) / 2
            if case .violation = search(beginning(of: operations, until: moments[middle])) {
                high = middle
            } else {
                low = middle + 1
            }
        }
        let shortest = beginning(of: operations, until: moments[high])
        guard case .violation(let order, let state) = search(shortest) else {
            return ViolationReport(
                key: key,
                operations: shortest,
                order: [],
                state: "?",
                partitionCount: operations.count
            )
        }
        return ViolationReport(
            key: key,
            operations: shortest,
            order: order,
            state: "\(state)",
            partitionCount: operations.count
        )
    }

    /// The history as of `moment`: later calls are omitted, and calls that end later have an unknown outcome.
    private func beginning(of operations: [Operation], until moment: UInt64) -> [Operation] {
        operations.filter { $0.invokedAt <= moment }.map { operation in
            guard let completedAt = operation.completedAt, completedAt > moment else { return operation }
            var open = operation
            open.outcome = .unknown
            return open
        }
    }
}
