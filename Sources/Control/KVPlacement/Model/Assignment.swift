import KVBase

/// Spreads items evenly over nodes, where each item is restricted to certain nodes.
///
/// It is used to choose leaders, and to choose which replicas to keep when a group has too many. Moving single items
/// can get stuck, so it looks for chains: A passes an item to B, B passes another to C, and only the loads of A and C
/// change. Nodes are indexes into `loads`.
struct Assignment {
    struct Item {
        let weight: Double
        /// The nodes to which the item is assigned.
        var chosen: [Int]
        /// The nodes to which the item may be assigned.
        let candidates: [Int]
    }

    /// Decides whether an item may move from node `source` to node `target`; `chosen` lists the nodes that the item is
    /// currently assigned to.
    typealias Rule = (_ chosen: [Int], _ source: Int, _ target: Int) -> Bool

    private typealias Link = (item: Int, source: Int, target: Int)

    /// An item moves only if the load difference is at least `gapMin` times the item's weight.
    ///
    /// Because the factor is above 1, every move lowers the sum of the squared loads. So balancing terminates and never
    /// reverses a move.
    static let gapMin = 1.25

    var items: [Item] = []
    /// The total load of each node, including the weights of the items assigned to that node.
    var loads: [Double]

    /// Moves items between nodes until the loads cannot be made more even.
    mutating func level(allowing rule: Rule = { _, _, _ in true }) {
        var carried = [[Int]](repeating: [], count: loads.count)
        for (index, item) in items.enumerated() where item.weight > 0 {
            for node in item.chosen { carried[node].append(index) }
        }
        let takers = Set(items.flatMap(\.candidates))
        while let lowest = takers.map({ loads[$0] }).min(), let chain = nextChain(carried, lowest: lowest, rule) {
            for (item, source, target) in chain {
                items[item].chosen = items[item].chosen.map { $0 == source ? target : $0 }
                carried[source].removeAll { $0 == item }
                carried[target].append(item)
                loads[source] -= items[item].weight
                loads[target] += items[item].weight
            }
        }
    }

    private func nextChain(_ carried: [[Int]], lowest: Double, _ rule: Rule) -> [Link]? {
        for start in loads.indices.ordered(by: { loads[$0] > loads[$1] }) {
            for weight in Set(carried[start].map { items[$0].weight }).ordered(by: >)
            where loads[start] - lowest >= weight * Self.gapMin {
                if let chain = chain(from: start, weight: weight, carried, rule) { return chain }
            }
        }
        return nil
    }

    /// Finds the shortest chain of moves from `start` to a node with a low enough load.
    ///
    /// Only items of the given `weight` are moved.
    private func chain(from start: Int, weight: Double, _ carried: [[Int]], _ rule: Rule) -> [Link]? {
        var chains: [Int: [Link]] = [start: []]
        var frontier = [start]
        while !frontier.isEmpty {
            var reached: [Int] = []
            for source in frontier {
                let chain = chains[source] ?? []
                for index in carried[source] where items[index].weight == weight {
                    guard !chain.contains(where: { $0.item == index }) else { continue }
                    let item = items[index]
                    for target in item.candidates
                    where chains[target] == nil && !item.chosen.contains(target) && rule(item.chosen, source, target) {
                        chains[target] = chain + [(index, source, target)]
                        reached.append(target)
                    }
                }
            }
            if let end = reached.min(by: { loads[$0] < loads[$1] }), loads[start] - loads[end] >= weight * Self.gapMin {
                return chains[end]
            }
            frontier = reached
        }
        return nil
    }
}
