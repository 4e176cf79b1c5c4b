/// The intersection, union or difference of sets and sorted sets.
struct Algebra {
    enum Operation { case intersection, union, difference }

    /// How a member's scores from several sets are combined.
    enum Aggregate { case sum, minimum, maximum }

    private let operation: Operation
    /// The input sets.
    ///
    /// An element is nil if its key does not exist, and is then treated as an empty set.
    private let sets: [StoredCollection?]
    private let workspace: Workspace
    var weights: [Double]
    var aggregate = Aggregate.sum

    /// Thrown to end a visit early.
    private struct Stop: Error {}

    init(_ operation: Operation, _ sets: [StoredCollection?], _ workspace: Workspace) {
        self.operation = operation
        self.sets = sets
        self.workspace = workspace
        weights = Array(repeating: 1, count: sets.count)
    }

    /// Counts the members of the result, stopping at `limit` unless `limit` is 0.
    func count(limit: Int) throws -> Int {
        var count = 0
        try visit { _ in
            count += 1
            return count != limit
        }
        return count
    }

    /// Visits the members of the result while `body` returns true; only a union is gathered in memory.
    func visit(_ body: (Element) throws -> Bool) throws {
        func emit(_ member: Bytes, _ score: Double) throws {
            guard try body(Element(member: member, score: score)) else { throw Stop() }
        }
        do {
            switch operation {
            case .intersection: try intersect(emit)
            case .union: try unite(emit)
            case .difference: try subtract(emit)
            }
        } catch is Stop {}
    }

    /// The sets with their weights, smallest set first.
    ///
    /// Redis adds scores in this order, which affects rounding.
    private var bySize: [(set: StoredCollection, weight: Double)] {
        let present = zip(sets, weights).compactMap { set, weight in set.map { (set: $0, weight: weight) } }
        return present.indices.sorted { (present[$0].set.count, $0) < (present[$1].set.count, $1) }.map { present[$0] }
    }

    private func intersect(_ emit: (Bytes, Double) throws -> Void) throws {
        let inputs = bySize
        guard inputs.count == sets.count, let smallest = inputs.first else { return }
        try smallest.set.visitAll { element in
            var total = weighted(element, in: smallest.set, smallest.weight)
            for (set, weight) in inputs.dropFirst() {
                guard let score = try set.score(of: element.member) else { return }
                total = combine(total, score * weight)
            }
            try emit(element.member, total)
        }
    }

    private func unite(_ emit: (Bytes, Double) throws -> Void) throws {
        var members: [(member: Bytes, score: Double)] = []
        var indices: [HashedBytes: Int] = [:]
        for (set, weight) in bySize {
            try set.visitAll { element in
                let score = weighted(element, in: set, weight)
                try workspace.spend(element.member.count + 64)
                if let index = indices[HashedBytes(element.member)] {
                    members[index].score = combine(members[index].score, score)
                } else {
                    try workspace.hold(element.member.count + 64)
                    indices[HashedBytes(element.member)] = members.count
                    members.append((element.member, score))
                }
            }
        }
        for (member, score) in members { try emit(member, score) }
    }

    private func subtract(_ emit: (Bytes, Double) throws -> Void) throws {
        guard let first = sets[0] else { return }
        let others = sets.dropFirst().compactMap { $0 }
        try first.visitAll { element in
            guard try others.allSatisfy({ try $0.score(of: element.member) == nil }) else { return }
            try emit(element.member, weighted(element, in: first, 1))
        }
    }

    private func weighted(_ element: Element, in set: StoredCollection, _ weight: Double) -> Double {
        let score = (set.isRanked ? element.score : 1) * weight
        return score.isNaN ? 0 : score
    }

    private func combine(_ total: Double, _ score: Double) -> Double {
        switch aggregate {
        case .sum: (total + score).isNaN ? 0 : total + score
        case .minimum: score < total ? score : total
        case .maximum: score > total ? score : total
        }
    }
}
