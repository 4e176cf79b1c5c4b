import KVClient

/// The state that a command with `--wait` waits for.
enum PlacementTarget: Equatable {
    case rest
    /// At rest, with the shards in several groups.
    case divided
    case moved(group: String, from: String, to: String)
    case emptied(node: String)
    case removed(group: String)

    enum Verdict: Equatable {
        case reached
        case pending
        /// The target cannot be reached by waiting; the text says why.
        case blocked(String)
    }

    func verdict(_ placement: ClusterPlacement) -> Verdict {
        guard placement.isEnabled else { return .reached }
        guard placement.driver != nil else { return .pending }
        switch self {
        case .rest, .divided:
            let isStandbyDown = placement.nodes.contains { $0.isStandby && !$0.isReachable }
            guard placement.isAtRest || (isStandbyDown && placement.isMainSiteAtRest) else { break }
            let obstacles = placement.waiting.filter { $0.isBlocked && !(isStandbyDown && $0.goal == "standby") }.map(
                \.text
            )
            if !obstacles.isEmpty { return .blocked(obstacles.joined(separator: "; ")) }
            guard self == .divided, placement.groups.count(where: { !$0.shards.isEmpty }) < 2 else { return .reached }
            return .blocked(Self.reasonForOneGroup(placement))
        case .moved(let group, let from, let to):
            let nodes = placement.groups.first { $0.id == group }?.nodes ?? []
            guard nodes.contains(to) else { return .blocked("the move was cancelled; see 'kvctl placement status'") }
            return nodes.contains(from) ? .pending : .reached
        case .removed(let group):
            return placement.groups.contains { $0.id == group } ? .pending : .reached
        case .emptied(let node):
            guard placement.groups.contains(where: { $0.nodes.contains(node) }) else { return .reached }
            if placement.nodes.contains(where: { $0.id == node && !$0.isDraining }) {
                return .blocked("the drain was cancelled")
            }
            if placement.isAtRest, let wait = placement.waiting.first(where: { $0.isBlocked && $0.goal == "drain" }) {
                return .blocked(wait.text)
            }
        }
        return placement.isPaused && placement.steps.isEmpty
            ? .blocked("placement is paused; run 'kvctl placement resume'") : .pending
    }

    private static func reasonForOneGroup(_ placement: ClusterPlacement) -> String {
        let outcome = "the agreement is stored, but one group still holds all keys"
        guard placement.nodes.count(where: { !$0.isDraining && !$0.isStandby }) <= placement.replicas else {
            return "\(outcome); check in 'kvctl placement status' whether the group is pinned"
        }
        return "\(outcome). The cluster divides it only with more than \(counted(placement.replicas, "node")); "
            + "add a node, or run 'kvctl group add' and 'kvctl shard join'"
    }

    /// Whether a step counts towards the progress of this target.
    func needs(_ step: ClusterPlacement.Step) -> Bool {
        switch self {
        case .rest, .divided: true
        case .moved(let group, _, _), .removed(let group): step.group == group
        case .emptied(let node): step.from == node
        }
    }
}

extension ClusterPlacement {
    /// Whether the driver will do nothing more by itself, apart from its work for the standby.
    fileprivate var isMainSiteAtRest: Bool {
        let blocked = Set(waiting.filter(\.isBlocked).map(\.goal)).union(["standby"])
        return steps.allSatisfy { $0.goal == "standby" } && waiting.allSatisfy { $0.isBlocked || $0.goal == "standby" }
            && goals.allSatisfy { $0.isMet || blocked.contains($0.goal) }
    }
}

/// Estimates the progress towards a target from the steps that remain.
///
/// The driver plans again after every step, so the total can change. The reported progress never decreases.
struct PlacementProgress {
    /// A fixed cost per step, so that steps without data also advance the bar.
    private static let stepCostBytes = Double(1 << 20)
    /// How many polls must find the driver idle before kvctl prints why it is waiting.
    ///
    /// This hides the brief waits that elections cause.
    static let idlePollsMin = 5

    private let target: PlacementTarget
    private var workBefore = 0.0
    private var idlePolls = 0
    private var told: Set<String> = []
    /// The fraction of the work that is done, from 0 to 1.
    private(set) var share = 0.0
    /// The remaining work in a few words.
    private(set) var text = "no leader of group 0 answers"

    init(_ target: PlacementTarget) { self.target = target }

    /// Updates the progress estimate; a step that is both running and planned is counted only once.
    mutating func update(running: [ClusterPlacement.Step], planned: [ClusterPlacement.Step]) {
        let begun = Set(running.map(Self.identity))
        let steps = (running + planned.filter { !begun.contains(Self.identity($0)) }).filter(target.needs)
        let bytes = steps.reduce(0) { $0 + $1.bytes - min($1.bytes, $1.arrivedBytes) }
        let work = Double(bytes) + Double(steps.count) * Self.stepCostBytes
        // Cap the progress at 99%, because the driver may add more steps even after the plan is empty.
        if work < workBefore { share = min(0.99, 1 - (1 - share) * work / workBefore) }
        workBefore = work
        text =
            steps.isEmpty
            ? "waiting" : counted(steps.count, "step") + (bytes > 0 ? " and \(sizeText(bytes))" : "") + " left"
    }

    /// Describes the steps and waits that have appeared since the previous call, one per line.
    mutating func news(_ placement: ClusterPlacement) -> String {
        // The reason for a blocked target is printed once, as the command's error.
        if case .blocked = target.verdict(placement) { return "" }
        let steps = placement.steps.filter(target.needs).map { (key: Self.identity($0), line: $0.text + "\n") }
        idlePolls = placement.steps.isEmpty ? idlePolls + 1 : 0
        // Report a wait only if it is blocked or the driver is idle, since waiting for other steps is normal. Compare
        // the texts without their digits, so that a countdown is printed only once.
        let waits = placement.waiting.filter { $0.isBlocked || idlePolls >= Self.idlePollsMin }.map { wait in
            (key: wait.text.filter { !$0.isNumber }, line: PlacementText.waits([wait]))
        }
        defer { told = Set((steps + waits).map(\.key)) }
        return (steps + waits).filter { !told.contains($0.key) }.map(\.line).joined()
    }

    private static func identity(_ step: ClusterPlacement.Step) -> String {
        "\(step.kind) \(step.group) \(step.from ?? "") \(step.to ?? "")"
    }
}
