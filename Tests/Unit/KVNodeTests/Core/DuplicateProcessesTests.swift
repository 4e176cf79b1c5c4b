import KVBase
import KVTransport
import Testing

@testable import KVNodeCore

/// Tests what happens when a second process claims to be node 3 while node 3 is connected.
struct DuplicateProcessesTests {
    private static let second: UInt64 = 1_000_000_000

    private func hello(process: UInt64, at address: String = "kv3:7400", from source: String = "10.0.0.3") -> PeerHello
    {
        var hello = PeerHello(
            cluster: ClusterID(high: 1, low: 2),
            node: NodeID(3),
            incarnation: Incarnation(5),
            protocolRange: 1...1,
            featureLevel: 1,
            addresses: ["peer": address],
            isBlank: false
        )
        hello.process = process
        hello.source = source
        return hello
    }

    @Test func `one that calls for longer than a dead connection can stand is a copy, and stays one`() {
        var duplicates = DuplicateProcesses(idleNanoseconds: 2 * Self.second)
        let (original, copy) = (hello(process: 1), hello(process: 2, from: "10.0.0.9"))
        let judged = (0...7).map { duplicates.judge(copy, connected: original, now: $0 * Self.second) }
        #expect(judged == [.waits, .waits, .waits, .waits, .waits, .copy, .copy, .copy])
        // While the original process restarts, the copy must not be accepted in its place.
        #expect(duplicates.judge(copy, connected: nil, now: 8 * Self.second) == .copy)
        #expect(duplicates.judge(hello(process: 3), connected: nil, now: 9 * Self.second) == .alone)
        #expect(duplicates.judge(copy, connected: nil, now: 10 * Self.second) == .copy)
    }

    @Test func `the alarm names both places, by where they were heard from where they say the same`() {
        var duplicates = DuplicateProcesses(idleNanoseconds: 0)
        for second: UInt64 in 0...1 {
            _ = duplicates.judge(
                hello(process: 2, from: "10.0.0.9"),
                connected: hello(process: 1),
                now: second * Self.second
            )
        }
        let found = duplicates.copies(now: Self.second)
        #expect(found.map(\.original) == ["kv3:7400, connecting from 10.0.0.3"])
        #expect(found.map(\.copy) == ["kv3:7400, connecting from 10.0.0.9"])
        #expect(duplicates.copies(now: 31 * Self.second).isEmpty)

        var copy = hello(process: 4)
        copy.addresses["http"] = "127.0.0.5:8080"
        var original = hello(process: 3)
        original.addresses["http"] = "127.0.0.1:8080"
        for second: UInt64 in 40...41 { _ = duplicates.judge(copy, connected: original, now: second * Self.second) }
        #expect(duplicates.copies(now: 41 * Self.second).map(\.copy) == ["127.0.0.5:8080 (http)"])
    }

    @Test func `a restart that meets the dead connection of the last process is let in when that is closed`() {
        var duplicates = DuplicateProcesses(idleNanoseconds: 2 * Self.second)
        let (old, new) = (hello(process: 1), hello(process: 2))
        #expect(duplicates.judge(new, connected: old, now: 0) == .waits)
        #expect(duplicates.judge(new, connected: old, now: 2 * Self.second) == .waits)
        #expect(duplicates.judge(new, connected: nil, now: 3 * Self.second) == .alone)
        #expect(duplicates.judge(new, connected: new, now: 90 * Self.second) == .alone)
    }

    @Test func `a pause in which nobody watched the connections proves nothing`() {
        var duplicates = DuplicateProcesses(idleNanoseconds: 2 * Self.second)
        let (old, new) = (hello(process: 1), hello(process: 2))
        #expect(duplicates.judge(new, connected: old, now: 0) == .waits)
        #expect(duplicates.judge(new, connected: old, now: 25 * Self.second) == .waits)
    }

    @Test func `older versions, which do not say which process they are, are never called copies`() {
        var duplicates = DuplicateProcesses(idleNanoseconds: 0)
        for second: UInt64 in 0...9 {
            #expect(
                duplicates.judge(hello(process: 0), connected: hello(process: 1), now: second * Self.second) == .waits
            )
        }
        #expect(duplicates.judge(hello(process: 0), connected: hello(process: 0), now: 10 * Self.second) == .alone)
    }
}
