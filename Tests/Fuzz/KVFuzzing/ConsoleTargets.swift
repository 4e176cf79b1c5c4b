import KVBase
import KVService

@testable import KVAdminHTTP
@testable import KVOperations

/// The messages with which nodes share the console's timeline and logins.
enum ConsoleTargets {
    static let all = [FuzzTarget(name: "console", seeds: seeds) { read(Array($0)) }]

    private static func read(_ payload: [UInt8]) {
        if let question = try? TimelineQuestion(decoding: payload) {
            consume(timeline.updates(after: question.versions))
        }
        if let answer = try? TimelineAnswer(decoding: payload) {
            require(
                (try? TimelineAnswer(decoding: answer.encoded)) == answer,
                "an answer changes when it is sent again"
            )
            var merged = timeline
            merged.merge(answer.updates)
            merged.add(TrafficSample(endsAt: 10_000, requests: 1))
            merged.add([Timeline.Event(.node, "a"), Timeline.Event(.node, "b")], at: 1)
            consume((merged.traffic(after: 0, through: .max), merged.events, merged.updates(after: [:])))
            merged.trim(now: 20_000, members: [])
        }
        if var table = try? LoginTable(decoding: payload) {
            require((try? LoginTable(decoding: table.encoded)) == table, "logins change when they are sent again")
            table.merge(logins, now: 1)
            require(table.logins.count <= LoginTable.countMax, "the table of logins is unbounded")
        }
        let action = String(decoding: payload, as: UTF8.self)
        consume(
            AuditSentence.text(for: ["action": action, "address": "h", "status": "200", "subject": action], on: "1")
        )
    }

    private static let logins = LoginTable([[1, 2]: LoginTable.Login(user: "u", credentialVersion: 3, expiresAt: 400)])

    private static var timeline: Timeline {
        var (timeline, note) = (Timeline(run: 7, node: NodeID(1)), NodeNote())
        timeline.add(TrafficSample(endsAt: 10_000, requests: 3, failures: 1, latencyCounts: [1, 2]))
        timeline.add([Timeline.Event(event: TimelineEvent(.move, "moved"), subject: "shard 1", state: "2")], at: 5)
        (note.certificateExpiresAt, note.repair) = (9, NodeNote.Repair())
        note.repair?.dueAt = [NodeID(2): 600]
        note.repair?.obstacles = ["full"]
        timeline.set(note)
        return timeline
    }

    private static func seeds() -> [[UInt8]] {
        var updates = timeline.updates(after: [:])
        updates[0].run = 8
        return [
            TimelineQuestion(versions: [7: 1], hasNews: true).encoded, TimelineAnswer(updates: updates).encoded,
            logins.encoded, Array("POST /admin/v1/members/3/replace?by=4".utf8),
        ]
    }
}
