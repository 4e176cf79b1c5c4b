/// Says which transactions must come before which others.
struct DependencyGraph {
    typealias Edge = (node: Int, reason: String)

    private let transactionCount: Int
    /// The outgoing edges of each node.
    ///
    /// The first `transactionCount` nodes are transactions; the rest represent points in time.
    private var edges: [[Edge]]

    init(count: Int) {
        transactionCount = count
        edges = Array(repeating: [], count: count)
    }

    mutating func add(_ node: Int, before other: Int, _ reason: String) {
        if node != other { edges[node].append((other, reason)) }
    }

    /// Orders each transaction before all transactions that started after it ended.
    ///
    /// The edges pass through a chain of time nodes, which keeps the edge count linear.
    mutating func addRealTime(_ spans: [(node: Int, start: UInt64, end: UInt64?)]) {
        let starts = spans.map { (time: $0.start, isEnd: 0, node: $0.node) }
        let ends = spans.compactMap { span in span.end.map { (time: $0, isEnd: 1, node: span.node) } }
        var moment: Int?
        for event in (starts + ends).sorted(by: <) {
            guard event.isEnd == 1 else {
                if let moment { add(moment, before: event.node, "") }
                continue
            }
            edges.append([])
            if let moment { add(moment, before: edges.count - 1, "") }
            add(event.node, before: edges.count - 1, "it ended before the next began")
            moment = edges.count - 1
        }
    }

    /// The transactions of a short cycle, each with the reason why it precedes the next; nil if there is no cycle.
    func cycle() -> [Edge]? {
        var incoming = [Int](repeating: 0, count: edges.count)
        for edge in edges.joined() { incoming[edge.node] += 1 }
        var free = incoming.indices.filter { incoming[$0] == 0 }
        while let node = free.popLast() {
            for edge in edges[node] {
                incoming[edge.node] -= 1
                if incoming[edge.node] == 0 { free.append(edge.node) }
            }
        }
        // Every remaining node is on a cycle or reachable from a cycle.
        return (0..<transactionCount).lazy.filter { incoming[$0] > 0 }.compactMap(shortestCycle).first
    }

    private func shortestCycle(through start: Int) -> [Edge]? {
        var (reachedFrom, queue) = ([Int: Edge](), [start][...])
        while let node = queue.popFirst(), reachedFrom[start] == nil {
            for edge in edges[node] where reachedFrom[edge.node] == nil {
                reachedFrom[edge.node] = (node, edge.reason)
                queue.append(edge.node)
            }
        }
        guard let last = reachedFrom[start] else { return nil }
        let path = sequence(first: last) { $0.node == start ? nil : reachedFrom[$0.node] }
        return path.reversed().filter { $0.node < transactionCount }
    }
}
