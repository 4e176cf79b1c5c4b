import Foundation
import KVBase

@testable import KVRaft

/// Runs the membership scenarios, which change a configuration and check each replica's progress.
struct MembershipScenario {
    private var tracker = ProgressTracker(Configuration(), lastIndex: 0, settings: RaftSettings())
    private var lastIndex: LogIndex = 0

    mutating func run(_ block: ScenarioFile.Block) -> [String] {
        defer { lastIndex += 1 }
        let items: [ConfigurationChange.Item]
        let changed: Configuration
        do {
            items = try ScenarioText.items(block.input)
            switch block.command {
            case "simple": changed = try ConfigurationChanger.simple(tracker.configuration, items)
            case "enter-joint":
                changed = try ConfigurationChanger.enterJoint(
                    tracker.configuration,
                    automatically: block.flag("autoleave"),
                    items
                )
            case "leave-joint":
                guard items.isEmpty else { return ["this command takes no input"] }
                changed = try ConfigurationChanger.leaveJoint(tracker.configuration)
            default: return ["unknown command"]
            }
        } catch {
            return ["\(error)"]
        }
        let anew = ConfigurationChange(items: items).replaced(in: changed)
        tracker.adopt(changed, anew: anew, lastIndex: lastIndex, settings: RaftSettings())
        for place in tracker.replicas.indices { tracker[place].isRecentlyActive = true }
        return [ScenarioText.configuration(changed)]
            + tracker.replicas.map { ScenarioText.progress(ReplicaProgress($0)) }
    }
}

/// Parses and formats the core's state in the scenarios' notation.
enum ScenarioText {
    /// Parses configuration changes such as `v1 l2 r3 u4`.
    static func items(_ lines: [String]) throws(ScenarioError) -> [ConfigurationChange.Item] {
        let steps: [Character: ConfigurationChange.Step] = [
            "v": .addVoter, "l": .addLearner, "r": .remove, "u": .update,
        ]
        var items: [ConfigurationChange.Item] = []
        for word in lines.flatMap({ $0.split(whereSeparator: \.isWhitespace) }) {
            let digits = word.dropFirst()
            guard !digits.isEmpty else { throw ScenarioError(description: "unknown token \(word)") }
            guard let step = steps[word[word.startIndex]] else {
                throw ScenarioError(description: "unknown input: \(word)")
            }
            guard let number = UInt64(digits) else {
                throw ScenarioError(description: "strconv.ParseUint: parsing \"\(digits)\": invalid syntax")
            }
            items.append(ConfigurationChange.Item(step, ReplicaID(number)))
        }
        return items
    }

    static func configuration(_ configuration: Configuration) -> String {
        func list(_ replicas: [ReplicaID]) -> String { "(" + replicas.map(\.description).joined(separator: " ") + ")" }
        var text = "voters=" + list(configuration.voters)
        if configuration.isJoint { text += "&&" + list(configuration.outgoing) }
        if !configuration.learners.isEmpty { text += " learners=" + list(configuration.learners) }
        if !configuration.learnersNext.isEmpty { text += " learners_next=" + list(configuration.learnersNext) }
        if configuration.leavesAutomatically { text += " autoleave" }
        return text
    }

    static func progress(_ progress: ReplicaProgress) -> String {
        let states: [ReplicationState: String] = [
            .probe: "StateProbe", .replicate: "StateReplicate", .snapshot: "StateSnapshot",
        ]
        var text = "\(progress.replica): \(states[progress.state] ?? "") match=\(progress.match) next=\(progress.next)"
        if progress.isLearner { text += " learner" }
        if progress.isPaused { text += " paused" }
        if progress.pendingSnapshot > 0 { text += " pendingSnap=\(progress.pendingSnapshot)" }
        if !progress.isRecentlyActive { text += " inactive" }
        if progress.inflightCount > 0 {
            text += " inflight=\(progress.inflightCount)" + (progress.isInflightFull ? "[full]" : "")
        }
        return text
    }

    static func role(_ role: Role) -> String {
        switch role {
        case .follower: "StateFollower"
        case .preCandidate: "StatePreCandidate"
        case .candidate: "StateCandidate"
        case .leader: "StateLeader"
        }
    }

    /// Formats an entry as `1/11 EntryNormal "text"`.
    static func entry(_ entry: Entry) -> String {
        let place = "\(entry.term)/\(entry.index)"
        guard entry.kind == .configuration else {
            let text = String(decoding: entry.payload, as: UTF8.self).replacingOccurrences(of: "\\", with: "\\\\")
                .replacingOccurrences(of: "\"", with: "\\\"")
            return "\(place) EntryNormal \"\(text)\""
        }
        guard let change = try? ConfigurationChange(decoding: entry.payload) else {
            return "\(place) EntryConfChangeV2 ?"
        }
        // The context's first byte is 1 for a V1 change. The rest is the change's text from the scenario.
        let text = String(decoding: change.context.dropFirst(), as: UTF8.self)
        let kind = change.context.first == 1 ? "EntryConfChange" : "EntryConfChangeV2"
        return text.isEmpty ? "\(place) \(kind)" : "\(place) \(kind) \(text)"
    }
}
