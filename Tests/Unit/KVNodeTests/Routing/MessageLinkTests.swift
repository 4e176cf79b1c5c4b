import KVBase
import KVEnvironment
import KVRequests
import KVService
import Synchronization
import Testing

@testable import KVNodeCore
@testable import KVRouting

/// Keeps jobs and timers until the test runs them.
private final class ManualScheduler: Scheduler {
    private final class Job: ScheduledJob { func cancel() {} }

    private let jobs = Mutex<[@Sendable () -> Void]>([])
    var isCurrent: Bool { true }

    func execute(_ job: @escaping @Sendable () -> Void) { jobs.withLock { $0.append(job) } }

    func schedule(afterNanoseconds: UInt64, _ job: @escaping @Sendable () -> Void) -> any ScheduledJob {
        execute(job)
        return Job()
    }

    func runAll() { for job in jobs.withLock({ exchange(&$0, with: []) }) { job() } }
}

/// A hub with its links and one local outlet.
private final class End {
    let id: NodeID
    let hub: MessageHub
    let links: MessageLinks
    let local: MessageOutlet
    let home = ManualScheduler()
    /// Payloads in flight, which the test has not yet delivered or dropped.
    var sent: [(payload: [UInt8], completion: CallCompletion)] = []

    init(_ number: UInt64, _ limits: MessageLimits) {
        id = NodeID(number)
        hub = MessageHub(limits: limits)
        links = MessageLinks(hub, home: home)
        local = hub.attach(isPeer: false) {}
    }

    func flush() { links.flush { payload, _, completion in sent.append((payload, completion)) } }

    func subscribe(_ subscriptions: Subscription...) throws { try hub.subscribe(subscriptions, at: local) }

    @discardableResult
    func publish(_ text: String) -> (receivers: Int, isCongested: Bool) {
        channel.name.withUnsafeBytes { name in Array(text.utf8).withUnsafeBytes { hub.publish($0, on: name, .channel) }
        }
    }

    /// The records that have reached the local outlet; `*` stands for a change of all keys, and `!` for lost messages.
    func heard() throws -> [String] {
        var heard: [String] = []
        while let batch = hub.take(from: local) {
            try batch.bytes.withUnsafeBytes {
                try MessageRecord.read($0) { record in
                    switch record {
                    case .message(_, _, let text), .changed(let text):
                        heard.append(String(decoding: text, as: UTF8.self))
                    case .restart: heard.append("!")
                    default: heard.append("*")
                    }
                }
            }
            hub.settle(local, through: batch.end)
        }
        return heard
    }
}

private let channel = Subscription(.channel, Array("news".utf8))

@Suite struct MessageLinkTests {
    private let a: End
    private let b: End

    init() {
        var limits = MessageLimits()
        (limits.batchBytes, limits.congestedBytes, limits.queueBytesMax) = (1, 300, 1_000)
        (limits.patternsMax, limits.subscriptionBytesMax) = (2, 600)
        (a, b) = (End(1, limits), End(2, limits))
        connect()
    }

    private func connect() {
        a.links.connect(b.id)
        b.links.connect(a.id)
    }

    private func exchangeAll() {
        repeat {
            for (from, to) in [(a, b), (b, a)] {
                for call in exchange(&from.sent, with: []) {
                    to.links.receive(call.payload, from: from.id, reply: call.completion)
                }
            }
            for end in [a, b] {
                end.home.runAll()
                end.flush()
            }
        } while !a.sent.isEmpty || !b.sent.isEmpty
    }

    @Test func `nodes without subscribers send nothing and want no events`() {
        a.publish("x")
        a.flush()
        #expect(a.sent.isEmpty && !a.hub.wantsKeyEvents)
    }

    @Test func `a message crosses once, however many subscriptions match, and all are counted`() throws {
        try b.subscribe(channel, Subscription(.pattern, Array("n*".utf8)))
        try b.subscribe(channel)
        exchangeAll()
        #expect(a.publish("x").receivers == 3)
        exchangeAll()
        #expect(try b.heard() == ["x"])
        b.hub.unsubscribe([channel], at: b.local)
        exchangeAll()
        #expect(a.hub.subscriberCount(of: channel) == 1)
    }

    @Test func `a lost peer's subscribers are forgotten, and known again after a reconnect`() throws {
        try b.subscribe(channel)
        exchangeAll()
        a.links.disconnect(b.id)
        #expect(a.publish("lost").receivers == 0)
        // The first batch arrives before the receiver has seen the connection complete.
        b.links.connect(a.id)
        b.flush()
        let first = b.sent.removeFirst()
        a.links.receive(first.payload, from: b.id, reply: first.completion)
        a.links.connect(b.id)
        #expect(a.publish("x").receivers == 1)
    }

    @Test(arguments: [(false, false), (true, false), (false, true)])
    func `a new link tells subscribers if they missed a message`(isOnItsWay: Bool, isInBreak: Bool) throws {
        try b.subscribe(channel)
        exchangeAll()
        a.publish("x")
        exchangeAll()
        if isOnItsWay { a.publish("lost") }
        a.links.disconnect(b.id)
        if isInBreak { a.publish("lost") }
        connect()
        exchangeAll()
        #expect(try b.heard() == (isOnItsWay || isInBreak ? ["x", "!"] : ["x"]))
    }

    @Test func `a silent standby node delays no publisher, and learns of its loss`() throws {
        try b.subscribe(channel)
        exchangeAll()
        a.publish("xx")
        let releases = Atomic(0)
        a.hub.whenSettled { releases.add(1, ordering: .relaxed) }
        a.links.unawaited = [b.id]
        #expect((10..<100).allSatisfy { !a.publish("\($0)").isCongested })
        a.hub.whenSettled { releases.add(1, ordering: .relaxed) }
        let count = releases.load(ordering: .relaxed)
        #expect(count == 2 && a.hub.statistics.restarts == 0)
        for _ in 0..<20 { a.publish("xx") }
        exchangeAll()
        #expect(try b.heard() == ["!"] + Array(repeating: "xx", count: 10))
    }

    @Test func `a silent peer gets one window, makes publishers wait, and then loses its queue`() throws {
        try b.subscribe(channel)
        exchangeAll()
        // Each record has 10 bytes.
        let congested = (10..<100).map { a.publish("\($0)").isCongested }
        #expect(congested.firstIndex(of: true) == 30)
        a.flush()
        #expect(a.sent.count == MessageLinks.window.batches)
        let isReleased = Atomic(false)
        a.hub.whenSettled { isReleased.store(true, ordering: .relaxed) }
        for _ in 0..<20 { a.publish("xx") }
        #expect(a.hub.statistics.restarts == 1 && a.hub.statistics.queuedBytes < 1_000)
        let wasReleased = isReleased.load(ordering: .relaxed)
        #expect(wasReleased)
        exchangeAll()
        #expect(try b.heard() == (10..<26).map(String.init) + ["!"] + Array(repeating: "xx", count: 9))
    }

    @Test func `after a lost batch, interest is sent again and tracking clients are invalidated`() throws {
        try b.subscribe(channel, .changes)
        exchangeAll()
        try a.subscribe(channel)
        a.publish("later")
        a.flush()
        let lost = a.sent.removeFirst()
        exchangeAll()
        #expect(try b.heard() == ["*", "!"])
        #expect(b.hub.subscriberCount(of: channel) == 2)
        lost.completion(.failure(ServiceError(.timeout, "no answer")))
        #expect(a.hub.statistics.restarts == 1)
    }

    @Test func `tracking clients are invalidated once a new peer knows of them`() throws {
        try b.subscribe(.changes)
        exchangeAll()
        connect()
        _ = try b.heard()
        exchangeAll()
        #expect(try b.heard() == ["*"])
        var events = KeyEvents()
        Array("key".utf8).withUnsafeBytes { events.append(.del, $0) }
        a.hub.report(events)
        exchangeAll()
        #expect(try b.heard() == ["key"])
    }

    @Test func `the newest notification setting wins, even if a clock is behind`() throws {
        a.hub.setKeyspaceFlags(try #require(KeyspaceFlags(letters: "KA")), now: 1_000)
        exchangeAll()
        b.hub.setKeyspaceFlags(try #require(KeyspaceFlags(letters: "Ex")), now: 5)
        connect()
        exchangeAll()
        #expect([a, b].map(\.hub.keyspaceFlags.description) == ["xE", "xE"])
        try b.subscribe(channel)
        exchangeAll()
        #expect(!a.hub.wantsKeyEvents)
        try b.subscribe(Subscription(.pattern, Array("*".utf8)))
        exchangeAll()
        #expect(a.hub.wantedEvents.contains(.expired))
    }

    @Test func `subscriptions beyond the limits are refused, and leaving makes room`() throws {
        let patterns = (1...3).map { Subscription(.pattern, [$0]) }
        try a.subscribe(patterns[0], patterns[1])
        #expect(throws: ServiceError.self) { try a.subscribe(patterns[2]) }
        try a.subscribe(patterns[0], channel)
        #expect(throws: ServiceError.self) { try a.subscribe(channel) }
        a.hub.unsubscribe([patterns[1]], at: a.local)
        try a.subscribe(patterns[2])
    }
}
