import KVBase
import KVService
import Testing

@testable import KVOperations

struct TimelineTests {
    private static let hour = Timeline.spanMilliseconds
    private var nodes = (1...3).map { Timeline(run: UInt64($0) * 100, node: NodeID(UInt64($0))) }

    /// One exchange in one direction, through the wire format.
    private mutating func copy(from source: Int, to target: Int) throws {
        let asked = TimelineQuestion(versions: nodes[target].versions, hasNews: true)
        let question = try TimelineQuestion(decoding: asked.encoded)
        let answer = TimelineAnswer(updates: nodes[source].updates(after: question.versions))
        nodes[target].merge(try TimelineAnswer(decoding: answer.encoded).updates)
    }

    private func requests(_ node: Int) -> [UInt64] { nodes[node].traffic(after: 0, through: .max).map(\.requests) }

    private func contact(_ state: String) -> [Timeline.Event] {
        [Timeline.Event(event: TimelineEvent(.node, state), subject: "node 3", state: state)]
    }

    @Test mutating func `an interval that is copied while it grows is counted once`() throws {
        nodes[0].add(TrafficSample(endsAt: 10_000, requests: 5, latencyCounts: [5]))
        try copy(from: 0, to: 1)
        nodes[0].add(TrafficSample(endsAt: 10_000, requests: 2, failures: 1, latencyCounts: [0, 2]))
        nodes[1].add(TrafficSample(endsAt: 10_000, requests: 30, latencyCounts: [0, 0, 30]))
        let late = nodes[0].updates(after: [:])
        try copy(from: 0, to: 1)
        nodes[1].merge(late)
        let expected = TrafficSample(endsAt: 10_000, requests: 37, failures: 1, latencyCounts: [5, 2, 30])
        #expect(nodes[1].traffic(after: 0, through: 10_000) == [expected])
        #expect(nodes[0].updates(after: nodes[1].versions).isEmpty)
    }

    @Test mutating func `the past survives a restart of every node in turn`() throws {
        var note = NodeNote()
        (note.writtenAt, note.zone, note.dataBytes, note.certificateExpiresAt) = (1, "a", 77, 9)
        note.repair = NodeNote.Repair()
        note.repair?.holders = [NodeID(2)]
        note.repair?.dueAt = [NodeID(3): 600]
        note.repair?.obstacles = ["no room"]
        nodes[0].set(note)
        nodes[0].add([Timeline.Event(.admin, "added")], at: 5)
        for node in 0..<3 { nodes[node].add(TrafficSample(endsAt: 10_000, requests: 1)) }
        for node in 0..<3 {
            try copy(from: node, to: (node + 1) % 3)
            nodes[node] = Timeline(run: UInt64(node), node: NodeID(UInt64(node + 1)))
            try copy(from: (node + 1) % 3, to: node)
        }
        #expect(requests(2) == [3])
        #expect(nodes[2].events.map(\.text) == ["added"] && nodes[2].events.map(\.node) == [NodeID(1)])
        #expect(nodes[2].notes == [NodeID(1): note])
    }

    @Test mutating func `a change that all nodes report is listed once, but its repetition is kept`() throws {
        for node in 0..<3 {
            for (time, state) in [(1_000, "down"), (5_000, "up"), (9_000, "down")] {
                nodes[node].add(contact(state), at: UInt64(time + 10 - node))
            }
        }
        for (source, target) in [(0, 1), (1, 2), (2, 0), (0, 1)] { try copy(from: source, to: target) }
        for timeline in nodes {
            #expect(timeline.events.map(\.text) == ["down", "up", "down"])
            #expect(timeline.events.map(\.time) == [9_008, 5_008, 1_008])
        }
    }

    @Test mutating func `a storm of elections evicts only elections`() {
        nodes[0].add([Timeline.Event(.admin, "added")], at: 0)
        for time in 1...300 { nodes[0].add([Timeline.Event(.election, "\(time)")], at: UInt64(time)) }
        #expect(nodes[0].events.map(\.text) == (201...300).reversed().map { "\($0)" } + ["added"])
    }

    @Test mutating func `trimming forgets old traffic, future traffic, removed nodes and their processes`() throws {
        var note = NodeNote()
        note.writtenAt = 1
        nodes[1].set(note)
        nodes[1].add(TrafficSample(endsAt: Self.hour, requests: 1))
        nodes[2].add(TrafficSample(endsAt: 9 * Self.hour, requests: 2))
        nodes[0].add(TrafficSample(endsAt: 2 * Self.hour, requests: 4))
        for source in [1, 2] { try copy(from: source, to: 0) }
        nodes[0].trim(now: 3 * Self.hour, members: [NodeID(1), NodeID(2)])
        #expect(requests(0) == [4] && nodes[0].versions.keys.sorted() == [100, 200])
        nodes[0].trim(now: 3 * Self.hour, members: [NodeID(1)])
        #expect(nodes[0].notes.isEmpty && Array(nodes[0].versions.keys) == [100])
    }

    @Test mutating func `a long past arrives in several bounded answers`() throws {
        for run in UInt64(1)...8 {
            let samples = (UInt64(1)...360).map {
                Timeline.Sample(number: $0, traffic: TrafficSample(endsAt: $0 * 10_000, requests: 1))
            }
            nodes[0].merge([Timeline.Update(run: run, node: NodeID(run), version: 360, samples: samples)])
        }
        try copy(from: 0, to: 1)
        #expect(Set(requests(1)) == [6])
        try copy(from: 0, to: 1)
        #expect(requests(1) == Array(repeating: 8, count: 360))
    }

    @Test func `a sample is the difference of two readings`() {
        var (before, after) = (NodeSummary.Process(), NodeSummary.Process())
        (before.requests, before.failures, before.latencyCounts) = (10, 1, [4, 6, 0])
        (after.requests, after.failures, after.latencyCounts) = (15, 3, [4, 11, 0])
        let expected = TrafficSample(endsAt: 20_000, requests: 5, failures: 2, latencyCounts: [0, 5])
        #expect(TrafficSample(from: before, to: after, at: 19_000) == expected)
    }
}
