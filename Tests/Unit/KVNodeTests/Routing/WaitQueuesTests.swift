import KVBase
import KVRequests
import Testing

@testable import KVRouting

@Suite struct `queues of blocked clients` {
    private var queues = WaitQueues()
    private var tickets: [UInt64: WaitQueues.Ticket] = [:]
    private static let element = OwnedReply(.result, value: [5, 0])
    private static let empty = OwnedReply(.result, value: [1])

    private static func source(_ key: UInt8) -> BlockingRequest.Source {
        var batch = RequestBatch()
        batch.collection(.llen, [[key]], tag: 0)
        batch.collection(.lpop, [[key]], tag: 0)
        return BlockingRequest.Source(key: [key], batch)
    }

    private static func order(
        _ client: UInt64,
        keys: [UInt8] = [1],
        since: UInt64 = 0,
        _ flags: WaitOrder.Flags = .isFirst
    ) -> WaitOrder {
        let claim = ClaimStamp(client: client, sequence: 1)
        return WaitOrder(
            group: GroupID(1),
            claim: claim,
            since: since,
            holdMilliseconds: 9,
            flags: flags,
            sources: keys.map(source)
        )
    }

    /// Adds a waiter, and reports `counts` as the element counts of its keys.
    ///
    /// With nil, the waiter's initial check stays pending.
    private mutating func add(_ order: WaitOrder, finds counts: [Int]? = [0]) {
        let ticket = queues.add(order, from: NodeID(1))
        tickets[order.claim.client] = ticket
        if let counts { queues.looked(ticket, counts.map { .success($0) }) }
    }

    /// Answers all probes with `count`, and returns a description of each other effect.
    private mutating func effects(count: Int = 0) -> [String] {
        var found: [String] = []
        while case let effects = queues.takeEffects(), !effects.isEmpty {
            for effect in effects {
                switch effect {
                case .probe(let id): queues.probed(id, .success(id.key == [1] ? count : 0))
                case .take(let ticket, let request, _): found.append("\(ticket.id.client) takes \(request[5])")
                case .answer(let ticket, .success(.reply)): found.append("\(ticket.id.client) is served")
                case .answer(let ticket, let answer):
                    found.append("\(ticket.id.client) hears \((try? answer.get()).map { "\($0)" } ?? "failure")")
                case .look, .keepPlace: break
                }
            }
        }
        return found
    }

    private mutating func push(count: Int) -> [String] {
        queues.keyChanged([1])
        return effects(count: count)
    }

    private func ticket(_ client: UInt64) throws -> WaitQueues.Ticket { try #require(tickets[client]) }

    @Test mutating func `new clients are served in the order of arrival, and returning ones by their age`() {
        add(Self.order(9, since: 500))
        add(Self.order(8, since: 400))
        add(Self.order(7, since: 100, []))
        #expect(push(count: 2) == ["7 takes 1", "9 takes 1"])
        #expect(push(count: 3) == ["8 takes 1"])
    }

    @Test mutating func `a crowd is served in order, a few clients at a time`() throws {
        queues.takersMax = 2
        for client: UInt64 in 1...4 { add(Self.order(client)) }
        #expect(push(count: 4) == ["1 takes 1", "2 takes 1"])
        queues.taken(try ticket(1), .success(Self.element))
        #expect(effects(count: 3) == ["1 is served", "3 takes 1"])
    }

    @Test mutating func `a newcomer gets only an element that nobody in front of it needs`() throws {
        add(Self.order(1))
        add(Self.order(2, keys: [1, 2]), finds: [1, 1])
        #expect(effects(count: 1) == ["1 takes 1"])
        queues.taken(try ticket(1), .success(Self.element))
        #expect(effects() == ["1 is served"])
        queues.looked(try ticket(2), [.success(0), .success(1)])
        #expect(effects() == ["2 takes 2"])
        add(Self.order(3), finds: [1])
        #expect(effects() == ["3 takes 1"])
    }

    @Test mutating func `a key is not skipped for an earlier client that never takes its element`() throws {
        add(Self.order(1, [.isFirst, .signals]), finds: [1])
        add(Self.order(2, keys: [1, 2]), finds: [1, 1])
        #expect(effects(count: 1) == ["1 hears signal"])
        queues.end(try ticket(1), with: .nothing)
        #expect(effects(count: 1) == ["2 takes 1"])
    }

    @Test mutating func `a client that was too late for one key tries the next before it times out`() throws {
        add(Self.order(1, keys: [1, 2]), finds: [1, 1])
        queues.end(try ticket(1), with: .nothing, isTimeUp: true)
        queues.taken(try ticket(1), .success(Self.empty))
        queues.looked(try ticket(1), [.success(0), .success(1)])
        #expect(effects() == ["1 takes 1", "1 takes 2"])
    }

    @Test mutating func `a client whose keys are filled together is served from the first`() throws {
        add(Self.order(1, keys: [1, 2]), finds: [0, 0])
        for key: UInt8 in [2, 1] { queues.keyChanged([key]) }
        for case .probe(let id) in queues.takeEffects() { queues.probed(id, .success(1)) }
        #expect(effects() == [])
        queues.looked(try ticket(1), [.success(1), .success(1)])
        #expect(effects() == ["1 takes 1"])
    }

    @Test mutating func `a later key is served after one more look, however busy the earlier key is`() throws {
        add(Self.order(1, keys: [1, 2]), finds: [0, 0])
        queues.keyChanged([2])
        for case .probe(let id) in queues.takeEffects() { queues.probed(id, .success(1), hasLocks: true) }
        #expect(effects() == [])
        queues.keyChanged([1])
        queues.looked(try ticket(1), [.success(0), .success(1)])
        #expect(effects() == ["1 takes 2"])
    }

    @Test func `a key of another group is chosen only after the keys before it were counted again`() {
        var choice = KeyChoice(keyCount: 4).after(finding: [false, false, true, false])
        #expect(choice.keysToCount == [0, 1])
        choice = choice.after(finding: [false, true])
        #expect(choice.keysToCount == [0])
        choice = choice.after(finding: [false])
        #expect(choice.keysToCount == [] && choice.found == [1, 2])
    }

    private mutating func reserve(count: Int) -> UInt64? {
        queues.reserve(in: .init(key: [1], probe: Self.source(1).probe), count: count)?.ticket.id.client
    }

    @Test mutating func `a reserved client that is released keeps its place`() throws {
        for client: UInt64 in 1...3 { add(Self.order(client)) }
        #expect([reserve(count: 2), reserve(count: 1)] == [1, 2])
        queues.release(try ticket(1))
        queues.taken(try ticket(2), .success(Self.element))
        #expect(effects() == ["2 is served"] && reserve(count: 1) == 1)
    }

    @Test mutating func `an element is left for an earlier client that the executor cannot serve`() {
        add(Self.order(1, [.isFirst, .signals]))
        add(Self.order(2))
        #expect([reserve(count: 1), reserve(count: 2)] == [nil, 2])
    }

    @Test mutating func `a reserved client is not answered before its round is, even if it withdraws`() throws {
        add(Self.order(1))
        #expect(reserve(count: 1) == 1)
        queues.end(try ticket(1), with: .nothing)
        #expect(effects() == [])
        queues.release(try ticket(1))
        #expect(effects() == ["1 hears nothing"] && queues.isEmpty)
    }

    @Test mutating func `a push during the first look is not missed`() throws {
        add(Self.order(1), finds: nil)
        #expect(push(count: 1) == [])
        queues.looked(try ticket(1), [.success(0)])
        #expect(effects(count: 1) == ["1 takes 1"])
    }

    @Test mutating func `a client that was too late keeps its place, and one whose time is up keeps its element`()
        throws
    {
        for client: UInt64 in 1...2 { add(Self.order(client)) }
        #expect(push(count: 1) == ["1 takes 1"])
        queues.taken(try ticket(1), .success(Self.empty))
        #expect(effects() == [] && push(count: 1) == ["1 takes 1"])
        for client: UInt64 in 1...2 { queues.end(try ticket(client), with: .nothing, isTimeUp: true) }
        queues.taken(try ticket(1), .success(Self.element))
        #expect(effects() == ["2 hears nothing", "1 is served"] && queues.isEmpty)
    }

    @Test mutating func `an element that a signalled client does not fetch goes to the next`() throws {
        add(Self.order(1, [.isFirst, .signals]))
        add(Self.order(2))
        #expect(push(count: 1) == ["1 hears signal"])
        queues.end(try ticket(1), with: .nothing)
        #expect(effects(count: 1) == ["2 takes 1"])
    }

    @Test mutating func `a renewed wait keeps its place while the next order travels`() throws {
        add(Self.order(1, [.isFirst, .isRenewed]))
        add(Self.order(2))
        queues.end(try ticket(1), with: .nothing, isTimeUp: true)
        #expect(push(count: 1) == ["1 hears nothing"])
        add(Self.order(1, since: 900, []), finds: [1])
        #expect(effects(count: 1) == ["1 takes 1"])
    }

    @Test mutating func `an unknown outcome is reported as a failure, so that the client's node settles the claim`()
        throws
    {
        add(Self.order(1), finds: [1])
        queues.taken(try ticket(1), .failure(ServiceError(.unknownOutcome, "")))
        #expect(effects() == ["1 takes 1", "1 hears failure"])
    }

    @Test mutating func `an order that arrives after its successor is outdated`() {
        var (earlier, later) = (Self.order(1), Self.order(1))
        (earlier.claim.sequence, later.claim.sequence) = (0, 2)
        #expect(!queues.isOutdated(earlier))
        add(Self.order(1))
        #expect(queues.isOutdated(earlier))
        #expect(!queues.isOutdated(later))
    }

    @Test func `orders and answers survive their format`() throws {
        let order = Self.order(3, keys: [1, 2], since: 77)
        #expect(try WaitOrder(decoding: order.encoded) == order)
        for answer in [
            WaitAnswer.nothing, .elsewhere, .signal, .reply(.success(Self.element)), .reply(.failure(.wrongType)),
        ] {
            #expect(try WaitAnswer(decoding: answer.encoded) == answer)
        }
    }

    @Test mutating func `a waiter does not time out while an element is only reserved for another`() throws {
        add(Self.order(1, [.isFirst, .signals]), finds: [1])
        add(Self.order(2), finds: [1])
        #expect(effects(count: 1) == ["1 hears signal"])
        queues.end(try ticket(2), with: .nothing, isTimeUp: true)
        #expect(effects(count: 1) == [])
        queues.end(try ticket(1), with: .nothing)
        #expect(effects(count: 1) == ["2 takes 1"])
        queues.taken(try ticket(2), .success(Self.empty))
        #expect(effects() == ["2 hears nothing"])
    }

    @Test func `a malformed request of an order is never run`() {
        let probe = Self.source(1).probe
        #expect(RequestBatch(waiting: [probe, probe], .stale)?.items.count == 2)
        #expect(RequestBatch(waiting: [probe, Array(probe.prefix(3))], .stale) == nil)
    }

    @Test mutating func `a client that leaves during its first look causes no read of an empty key`() throws {
        add(Self.order(1))
        add(Self.order(2), finds: nil)
        _ = queues.takeEffects()
        queues.end(try ticket(2), with: .nothing)
        let effects = queues.takeEffects()
        #expect(effects == [.answer(try ticket(2), .success(.nothing))])
    }

    @Test mutating func `a client that is served causes no read of its other keys`() throws {
        for client: UInt64 in 1...2 { add(Self.order(client, keys: [1, 2, 3]), finds: [0, 0, 0]) }
        #expect(push(count: 1) == ["1 takes 1"])
        queues.taken(try ticket(1), .success(Self.element))
        var probedKeys: [[UInt8]] = []
        for case .probe(let id) in queues.takeEffects() { probedKeys.append(id.key) }
        #expect(probedKeys == [[1]])
    }
}
