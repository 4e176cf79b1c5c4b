/// Checks that transactions over several keys are strictly serializable: one order explains all reads and respects real
/// time.
///
/// Each key is a list that only grows, and no element is appended twice. The longest read of a key therefore shows the
/// order of its appends, and each read shows its own place in that order. The history is strictly serializable exactly
/// if these dependencies and those of real time have no cycle. This is the method of Kingsbury and Alvaro's Elle.
package enum SerializabilityChecker {
    /// One step of a transaction.
    package enum Step: Hashable, Sendable {
        case append(String, Int)
        case read(String)
    }

    /// A transaction, whose result has one list for each read; its `key` is not used.
    package typealias Transaction = HistoryOperation<[Step], [[Int]]>

    /// The reason why a history is not strictly serializable.
    package struct Anomaly: Error, CustomStringConvertible {
        package enum Kind: Sendable {
            /// A read returned an element that was never appended to that key, or returned the same element twice.
            case foreignElement
            /// A read returned an element that was written by a failed transaction.
            case abortedRead
            /// Two reads of the same key returned conflicting lists: neither list is a prefix of the other.
            case divergentReads
            /// The steps of one transaction took effect out of order.
            case internalOrder
            /// The dependencies between transactions form a cycle.
            case cycle
        }

        package let kind: Kind
        /// The transactions that are involved.
        package let description: String
    }

    /// Throws the first anomaly that it finds.
    package static func check(_ history: [Transaction]) throws(Anomaly) {
        let keys = try KeyHistory.all(in: history)
        // A transaction with an unknown outcome has taken effect if anybody saw a part of it.
        let seen = Set(keys.flatMap(\.writersInOrder))
        let committed = history.indices.filter { history[$0].completedAt != nil || seen.contains($0) }
        var graph = DependencyGraph(count: history.count)
        for key in keys { key.addDependencies(of: Set(committed), to: &graph) }
        graph.addRealTime(committed.map { ($0, history[$0].invokedAt, history[$0].completedAt) })
        guard let cycle = graph.cycle() else { return }
        let lines = cycle.map { "\(history[$0.node].summary)\n  comes before the next: \($0.reason)" }
        throw Anomaly(kind: .cycle, description: lines.joined(separator: "\n"))
    }
}

/// All appends and reads of one key; each transaction is identified by its index in the history.
private struct KeyHistory {
    typealias Anomaly = SerializabilityChecker.Anomaly
    typealias Transaction = SerializabilityChecker.Transaction

    let name: String
    private var appends: [Int: [Int]] = [:]
    private var reads: [(reader: Int, list: [Int], earlierAppends: [Int])] = []
    /// For each element in the key's longest read, the transaction that appended it.
    private(set) var writersInOrder: [Int] = []

    static func all(in history: [Transaction]) throws(Anomaly) -> [KeyHistory] {
        var keys: [String: KeyHistory] = [:]
        for (index, transaction) in history.enumerated() {
            var lists = (transaction.result ?? [])[...]
            for step in transaction.call {
                switch step {
                case .append(let key, let element):
                    keys[key, default: KeyHistory(name: key)].appends[index, default: []].append(element)
                case .read(let key):
                    guard let list = lists.popFirst() else { continue }
                    let earlier = keys[key]?.appends[index] ?? []
                    keys[key, default: KeyHistory(name: key)].reads.append((index, list, earlier))
                }
            }
        }
        var sorted = keys.values.sorted { $0.name < $1.name }
        for index in sorted.indices { try sorted[index].findOrder(history) }
        return sorted
    }

    private init(name: String) { self.name = name }

    private mutating func findOrder(_ history: [Transaction]) throws(Anomaly) {
        guard let longest = reads.max(by: { $0.list.count < $1.list.count }) else { return }
        func anomaly(_ kind: Anomaly.Kind, _ text: String, _ involved: Int...) -> Anomaly {
            let lines = ["key \(name): \(text)"] + involved.map { history[$0].summary }
            return Anomaly(kind: kind, description: lines.joined(separator: "\n"))
        }
        var writers = Dictionary(uniqueKeysWithValues: appends.flatMap { writer, own in own.map { ($0, writer) } })
        var (unseen, order) = (appends.mapValues { $0[...] }, [Int]())
        for element in longest.list {
            guard let writer = writers.removeValue(forKey: element) else {
                throw anomaly(.foreignElement, "\(element) was read more often than it was appended", longest.reader)
            }
            guard !history[writer].isFailed else {
                throw anomaly(.abortedRead, "\(element) is from a transaction that failed", writer, longest.reader)
            }
            guard unseen[writer]?.popFirst() == element else {
                throw anomaly(.internalOrder, "\(element) overtook an earlier append", writer, longest.reader)
            }
            order.append(writer)
        }
        for read in reads {
            guard longest.list.starts(with: read.list) else {
                throw anomaly(.divergentReads, "two reads disagree", read.reader, longest.reader)
            }
            guard zip(read.list, order).filter({ $0.1 == read.reader }).map(\.0) == read.earlierAppends else {
                throw anomaly(.internalOrder, "a read does not have exactly its own earlier appends", read.reader)
            }
        }
        writersInOrder = order
    }

    func addDependencies(of committed: Set<Int>, to graph: inout DependencyGraph) {
        // Appends that no read observed come after all observed appends, in any order.
        let last = appends.filter { writer, own in
            committed.contains(writer) && writersInOrder.count { $0 == writer } < own.count
        }.keys.sorted()
        func writers(at position: Int) -> [Int] { position < writersInOrder.count ? [writersInOrder[position]] : last }
        for (position, writer) in writersInOrder.enumerated() {
            for next in writers(at: position + 1) { graph.add(writer, before: next, "appends to \(name) earlier") }
        }
        for (reader, list, _) in reads {
            if !list.isEmpty {
                graph.add(writersInOrder[list.count - 1], before: reader, "its append to \(name) is read")
            }
            for next in writers(at: list.count) { graph.add(reader, before: next, "it misses an append to \(name)") }
        }
    }
}

extension HistoryOperation {
    fileprivate var summary: String { "process \(process), from \(invokedAt): \(call) → \(outcome)" }
}
