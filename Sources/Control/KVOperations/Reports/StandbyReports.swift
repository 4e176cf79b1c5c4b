import KVBase
import KVPlacement

/// Keeps the standby nodes' latest answers, so that a round of reports need not wait for new ones.
struct StandbyReports {
    /// An older answer says too little about a node, so the next round waits for that node once.
    private static let lifeNanoseconds: UInt64 = 30_000_000_000

    /// The report is nil if the node did not answer.
    private var answers: [NodeID: (report: NodeReport?, at: UInt64)] = [:]
    private var asked: Set<NodeID> = []

    subscript(node: NodeID) -> NodeReport? { answers[node]?.report }

    /// Returns the nodes of `standby` for which a round need not wait, and forgets all other nodes.
    mutating func known(among standby: Set<NodeID>, now: UInt64) -> [NodeID] {
        answers = answers.filter { standby.contains($0.key) && now < $0.value.at + Self.lifeNanoseconds }
        return answers.keys.ordered()
    }

    /// Returns whether to ask the node now; if so, `note` must follow.
    mutating func beginAsking(_ node: NodeID) -> Bool { asked.insert(node).inserted }

    mutating func note(_ report: NodeReport?, from node: NodeID, now: UInt64) {
        asked.remove(node)
        answers[node] = (report, now)
    }
}
