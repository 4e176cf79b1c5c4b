import KVBase
import KVRequests
import KVService
import Testing

@testable import KVOperations

@Suite struct SummaryPollsTests {
    private let second: UInt64 = 1_000_000_000
    private let peers = [NodeID(2), NodeID(3)]
    private let refused = Result<[UInt8], ServiceError>.failure(ServiceError(.unavailable, "an older version"))
    private let summary = Result<[UInt8], ServiceError>.success(NodeSummary().encoded)

    @Test func `callers share a poll, and the next one begins only after a pause`() {
        var polls = SummaryPolls()
        #expect(polls.begin(among: peers, now: second) == peers)
        #expect(polls.begin(among: peers, now: 9 * second) == [])
        let held = (0..<300).count { _ in polls.hold {} }
        #expect(held == 256)
        #expect(polls.end(with: peers.map { ($0, refused) }).count == 256)
        #expect(polls.begin(among: peers, now: second + second / 4) == [])
        let isHeld = polls.hold {}
        #expect(!isHeld)
        #expect(polls.begin(among: peers, now: 2 * second) == peers)
    }

    @Test func `in a cluster of 100, four polls of 32 reach every peer`() {
        var (polls, reached) = (SummaryPolls(), Set<NodeID>())
        let all = (2...100).map { NodeID(UInt64($0)) }
        for number in 1...UInt64(4) {
            let asked = polls.begin(among: all, now: number * second)
            #expect(asked.count == 32)
            _ = polls.end(with: asked.map { ($0, summary) })
            reached.formUnion(asked)
        }
        #expect(reached == Set(all))
        polls.keep { $0 == all[0] }
        #expect(Array(polls.known.keys) == [all[0]])
    }

    @Test func `a peer is silent from a timeout until its next answer, but an older version is not`() {
        var polls = SummaryPolls()
        var silence: [Bool?] = []
        let timedOut = Result<[UInt8], ServiceError>.failure(ServiceError(.timeout, "late"))
        for (number, answer) in [timedOut, summary, timedOut, refused].enumerated() {
            _ = polls.begin(among: [peers[0]], now: UInt64(number + 1) * second)
            _ = polls.end(with: [(peers[0], answer)])
            silence.append(polls.known[peers[0]]?.isSilent)
        }
        #expect(silence == [true, false, true, false])
    }

    @Test func `the users of slow requests follow a node summary of version 0`() throws {
        var summary = NodeSummary()
        summary.slowRequests = [.init(finishedAt: 1, operation: "get", key: "k", microseconds: 2, stage: "")]
        let older = summary.encoded
        #expect(try NodeSummary(decoding: older) == summary)
        summary.slowRequests[0].user = "a"
        #expect(summary.encoded == older + [1, 97])
        #expect(try NodeSummary(decoding: summary.encoded) == summary)
    }

    @Test func `a node summary has the documented bytes`() throws {
        var summary = NodeSummary()
        (summary.softwareVersion, summary.isReady, summary.dataBytes) = ("1", true, 300)
        (summary.process.requests, summary.process.latencyCounts) = (7, [3, 4])
        summary.alarms = [NodeSummary.Alarm(name: "a", text: "b")]
        let bytes: [UInt8] = [1, 0x31, 0, 1, 0xac, 2, 0, 0, 0, 0, 0, 7, 0, 2, 3, 4, 1, 1, 0x61, 1, 0x62, 0, 0]
        #expect(summary.encoded == bytes)
        #expect(try NodeSummary(decoding: bytes) == summary)
    }
}
