import KVBase

/// The standby nodes' answers before a switch of sites, which tell whether the standby has a replica of every shard.
///
/// The switch ends the waits and removes the kept tablets, so nothing protects a shard that is between two groups.
struct SwitchReadiness: Sendable {
    /// Lacks the nodes that did not answer.
    var answers: [NodeID: CutAnswer] = [:]

    /// Why a shard may exist only in the main site; nil if the standby has all of them.
    ///
    /// Group 0 settled its last move at or before `settledIndex`. That entry waits for the adoption, so a node that has
    /// applied it without a doubt proves that the shard has arrived.
    func shortfall(in groups: [GroupID], settledIndex: LogIndex) -> String? {
        let all = answers.ordered { $0.key < $1.key }
        if let doubt = all.lazy.compactMap(\.value.doubt).first { return doubt }
        for (node, answer) in all {
            let applied = answer.replicas.first { $0.group == .controller }?.appliedIndex ?? 0
            if applied < settledIndex { return "node \(node) has not applied the latest shard moves yet" }
        }
        let present = Set(all.flatMap(\.value.replicas).map(\.group))
        return groups.filter { !present.contains($0) }.min().map { "no standby node answers for group \($0)" }
    }
}
