import KVBase

/// Lowers the highest loads of an assignment in which each item is on one node and the items differ in weight.
///
/// `Assignment.level` chains only items of equal weight, and measured loads are never equal. Here, a node makes room
/// for an item by passing on other items of any weight. Every node in such a chain ends clearly below the first node's
/// previous load, so leveling terminates.
struct LoadLeveler {
    /// Items move off a node only if its load then drops to this fraction of its current load.
    private static let relief = 0.95
    /// Replaces `relief` for an overloaded node, for which a smaller gain is worth the moves.
    private static let overloadedRelief = 0.98
    /// How many nodes in a row may pass items on to make room.
    private static let depthMax = 3
    /// The limits on the moves that are tried per node and in total, so that the driver does not block the home
    /// scheduler.
    private static let trialsPerNodeMax = 2_000
    private static let trialsMax = 20_000

    private(set) var assignment: Assignment
    private var carried: [[Int]]
    /// The moves of the current attempt, which are undone if it fails.
    private var moves: [(item: Int, source: Int)] = []
    private var trials = 0
    private var trialsEnd = 0

    init(_ assignment: Assignment) {
        self.assignment = assignment
        carried = assignment.loads.map { _ in [] }
        for (index, item) in assignment.items.enumerated() where item.weight > 0 {
            carried[item.chosen[0]].append(index)
        }
    }

    mutating func level(mean: Double) {
        var hasMoved = true
        while hasMoved {
            hasMoved = false
            // Always take the busiest node, so that the trials are spent where they matter most.
            var open = Array(carried.indices)
            while let node = open.max(by: { assignment.loads[$0] < assignment.loads[$1] }) {
                if relieve(node, mean: mean) { hasMoved = true } else { open.removeAll { $0 == node } }
            }
        }
    }

    private mutating func relieve(_ node: Int, mean: Double) -> Bool {
        let load = assignment.loads[node]
        let limit = load * (load > mean * LoadWeights.overload ? Self.overloadedRelief : Self.relief)
        (moves, trialsEnd) = ([], min(trials + Self.trialsPerNodeMax, Self.trialsMax))
        return limit > mean && (0...Self.depthMax).contains { relieve(node, to: limit, depth: $0) }
    }

    /// Brings a node's load down to `limit` without raising another above it, or else changes nothing.
    private mutating func relieve(_ node: Int, to limit: Double, depth: Int) -> Bool {
        guard assignment.loads[node] > limit else { return true }
        guard depth >= 0, trials < trialsEnd else { return false }
        let start = moves.count
        for index in carried[node].ordered(by: { assignment.items[$0].weight > assignment.items[$1].weight }) {
            let item = assignment.items[index]
            guard item.weight <= limit, !moves.contains(where: { $0.item == index }) else { continue }
            for target in item.candidates.ordered(by: { assignment.loads[$0] < assignment.loads[$1] })
            where target != node {
                let count = moves.count
                trials += 1
                moves.append((index, node))
                assign(index, to: target)
                if relieve(target, to: limit, depth: depth - 1) { break }
                undoMoves(after: count)
            }
            if assignment.loads[node] <= limit { return true }
        }
        undoMoves(after: start)
        return false
    }

    private mutating func undoMoves(after count: Int) {
        while moves.count > count, let move = moves.popLast() { assign(move.item, to: move.source) }
    }

    private mutating func assign(_ index: Int, to target: Int) {
        let (source, weight) = (assignment.items[index].chosen[0], assignment.items[index].weight)
        assignment.items[index].chosen[0] = target
        carried[source].removeAll { $0 == index }
        carried[target].append(index)
        assignment.loads[source] -= weight
        assignment.loads[target] += weight
    }
}
