import KVFakeService
import KVTestSupport
import Testing

@testable import KVEtcd

@Suite final class WatchHubTests {
    private let store = MemoryEtcdRows()
    private var hub: WatchHub

    init() {
        var limits = EtcdLimits()
        (limits.fragmentBytes, limits.unreadBytesMax) = (300, 10_000)
        hub = WatchHub(limits)
        for stream in 0..<200 { hub.open(stream) }
    }

    private func send(_ request: EtcdWatchRequest, on stream: Int = 0) throws {
        hub.handle(request, on: stream, try store.view().state)
    }

    /// Creates a watch, and drops the answer.
    private func watch(on stream: Int = 0, _ change: (inout EtcdWatch) -> Void = { _ in }) throws {
        var watch = EtcdWatch(.everything)
        change(&watch)
        try send(.create(watch), on: stream)
        for message in hub.takeMessages() { hub.clientRead(bytes: message.bytes.count, of: stream) }
    }

    /// Does the reads that a node would do, and describes the messages as "stream/watch content".
    private func messages(after steps: EtcdStep...) throws -> [String] {
        for step in steps { try store.write(step) }
        let state = try store.view().state
        while hub.revision < state.revision {
            hub.feed(try store.events(from: hub.revision + 1), compacted: state.compacted)
        }
        var messages = hub.takeMessages()
        while let plan = hub.nextCatchUp() {
            hub.finish(plan, try store.events(from: plan.first, plan.keys), compacted: state.compacted)
            messages += hub.takeMessages()
        }
        return messages.map { message in
            let fields = ProtobufFields(message.bytes)
            var words = fields.messages(11).map { String(decoding: $0.messages(2)[0].strings(1)[0], as: UTF8.self) }
            let flags = [(3, "created"), (4, "cancelled"), (5, "at \(fields.number(5))"), (7, "…")]
            words += flags.filter { fields.number($0.0) != 0 }.map(\.1)
            let content = words.isEmpty ? "progress \(message.revision)" : words.joined(separator: " ")
            return "\(message.stream)/\(fields.number(2)) \(content)"
        }
    }

    @Test func `ids avoid the client's own, and refusals keep their place in the order`() throws {
        var chosen = EtcdWatch(.everything)
        chosen.id = 1
        let (any, empty) = (EtcdWatch(.everything), EtcdWatch(EtcdKeyRange([2], end: [1])))
        for watch in [chosen, any, chosen, empty, any] { try send(.create(watch)) }
        for id: Int64 in [1, 9] { try send(.cancel(id: id)) }
        let refused = "0/-1 created cancelled"
        #expect(try messages() == ["0/1 created", "0/0 created", refused, refused, "0/2 created", "0/1 cancelled"])
        #expect(try messages(after: .set("a")) == ["0/0 a", "0/2 a"])
    }

    @Test func `a revision is divided only for a watch that accepts fragments`() throws {
        try watch()
        try watch { $0.acceptsFragments = true }
        let step = EtcdStep.all([.set("a", filler(400)), .set("b", filler(100)), .set("c"), .set("d", filler(200))])
        #expect(try messages(after: step) == ["0/0 a b c d", "0/1 a …", "0/1 b c …", "0/1 d"])
    }

    @Test func `a slow reader delays no other, and gets its events before its progress`() throws {
        for stream in [0, 1] { try watch(on: stream) }
        #expect(try messages(after: .set("a", filler(10_000))) == ["0/0 a", "1/0 a"])
        hub.clientRead(bytes: 10_000, of: 1)
        try send(.progress)
        #expect(try messages(after: .set("b"), .set("c")) == ["1/0 b c"])
        hub.clientRead(bytes: 10_000, of: 0)
        #expect(try messages(after: .set("d")) == ["1/0 d", "0/0 b c d", "0/-1 progress 5"])
        #expect(hub.laggardCount == 0)
    }

    @Test func `laggards that share a read each get their own events`() throws {
        try store.write(.set("a"), .set("b"), .set("c"))
        try watch(on: 1) { ($0.keys, $0.startRevision) = (EtcdKeyRange(bytes("a")), 2) }
        try watch(on: 2) { $0.startRevision = 3 }
        #expect(try messages() == ["1/0 a", "2/0 b c"])
    }

    @Test func `a collection cancels the watches that it overtakes, but keeps the compacted revision`() throws {
        try store.write(.set("a"))
        for start: Int64 in [2, 3, 4] { try watch { $0.startRevision = start } }
        try store.write(.set("a"), .remove("a"))
        try store.run(.compact(revision: 4, isPhysical: false))
        try store.collect()
        #expect(try messages() == ["0/0 cancelled at 4", "0/1 cancelled at 4", "0/2 a"])
    }

    @Test(.thorough) func `a deletion of more than 64 MiB cancels only the watches that want the values`() throws {
        for key in ["a", "b", "c"] { try store.write(.set(key, filler(key == "c" ? 1 : 32 << 20))) }
        try watch { $0.wantsPrevious = true }
        try watch()
        #expect(try messages(after: .remove("a", to: "d")) == ["0/0 cancelled at 6", "0/1 a b c"])
    }

    @Test func `regular progress goes only to quiet watches that have started`() throws {
        try watch { $0.wantsProgress = true }
        try watch { ($0.wantsProgress, $0.omitsPuts) = (true, true) }
        try watch { ($0.wantsProgress, $0.startRevision) = (true, .max) }
        #expect(try messages(after: .set("a")) == ["0/0 a"])
        for _ in 0..<2 { hub.reportProgress() }
        #expect(try messages() == ["0/1 progress 2", "0/0 progress 2", "0/1 progress 2"])
    }

    @Test func `among thousands of watches, only the matching ones hear of a key`() throws {
        for number in 0..<2_000 { try watch { $0.keys = EtcdKeyRange(prefix: bytes("\(number)")) } }
        #expect(try messages(after: .set("1984")) == ["0/1 1984", "0/19 1984", "0/198 1984", "0/1984 1984"])
        hub.close(0)
        #expect(try messages(after: .set("1984")) == [] && hub.watchCount == 0)
    }

    @Test func `streams that never read share one limit, and are closed to make room`() throws {
        for stream in 0..<100 { try watch(on: stream) }
        #expect(try messages(after: .set("a", filler(10_000))).count == 64)
        let stalled = (0..<4).map { _ in hub.findStalledStreams() }
        #expect(stalled == [[], [], [], Array(0..<64)])
        for stream in stalled[3] { hub.close(stream) }
        #expect(try messages().count == 36)
        #expect((0..<9).flatMap { _ in hub.findStalledStreams() } == [])
    }

    @Test(.thorough) func `a client that only sends requests is closed`() {
        var unread = UnreadMessages(streamBytesMax: 4 << 20)
        for _ in 0...400_000 { unread.sent(bytes: 11, to: 7) }
        #expect(unread.tick() == [7])
    }
}
