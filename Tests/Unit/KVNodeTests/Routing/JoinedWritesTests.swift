import KVBase
import KVReplication
import KVRequests
import Testing

@testable import KVRouting

/// Joined writes take effect together, so a queue must accept all of them or none.
@Suite struct JoinedWritesTests {
    // SENDABLE: it has no state.
    private final class Nobody: ReplySink, Sendable {
        func complete(_ tag: UInt64, _ reply: borrowing Reply) {}
    }

    /// A single write, three joined writes, and another single write.
    private static let batch: RequestBatch = {
        var batch = RequestBatch()
        for (tag, joinsPrevious) in [false, false, true, true, false].enumerated() {
            Array("key\(tag)".utf8).withUnsafeBytes { key in
                batch.put(key, key, tag: UInt64(tag), joinsPrevious: joinsPrevious)
            }
        }
        return batch
    }()

    @Test(arguments: [0, 1, 2, 3, 4, 9])
    func `share their fate in a queue with little room`(room: Int) {
        var waiting = WaitingRequests(countMax: room)
        var proxies = OutgoingProxies(countMax: room, firstID: 1)
        let origin = Origin(sink: Nobody(), tag: 0, deadline: 9)
        let taken = Self.batch.items.map { item in
            waiting.add(UnsafeRawBufferPointer(start: nil, count: 0), item: item, origin: origin, until: 9)
        }
        let sent = Self.batch.items.map { item in
            guard proxies.hasRoom(for: item) else { return false }
            Self.batch.bytes.withUnsafeBytes { bytes in
                let request = RoutedRequest(bytes: bytes, item: item, shard: ShardID(0), epoch: Epoch(1))
                proxies.add(
                    request,
                    origin: origin,
                    target: NodeID(2),
                    group: GroupID(1),
                    joinsPrevious: item.joinsPrevious
                )
            }
            return true
        }
        #expect(taken == [room > 0, room > 1, room > 1, room > 1, room > 2])
        #expect(sent == [room > 0, room > 1, room > 1, room > 1, room > 4])
    }

    @Test(arguments: [(2 << 20, true), (1 << 20, false)])
    func `leave room for other clients while they wait, unless memory is short`(bytesMax: Int, hasRoom: Bool) {
        var waiting = WaitingRequests(countMax: 2, bytesMax: bytesMax)
        func add(_ position: Int) -> Bool {
            let origin = Origin(sink: Nobody(), tag: 0, deadline: 9)
            return waiting.add(.empty, item: Self.batch.items[position], origin: origin, until: 9)
        }
        for _ in 0..<2 {
            let taken = [add(1)] + (0..<10_000).map { _ in add(2) }
            let others = [add(0), add(4)]
            #expect(!taken.contains(false) && others == [hasRoom, false])
            while waiting.takeExpired(at: 9) != nil {}
        }
    }

    @Test func `leave room for other clients while they are forwarded`() {
        var proxies = OutgoingProxies(countMax: 20, firstID: 1)
        let (origin, item) = (Origin(sink: Nobody(), tag: 0, deadline: 9), Self.batch.items[0])
        Self.batch.bytes.withUnsafeBytes { bytes in
            let request = RoutedRequest(bytes: bytes, item: item, shard: ShardID(0), epoch: Epoch(1))
            let hasRoom = [81, 81].map { count in
                for number in 0..<count {
                    proxies.add(
                        request,
                        origin: origin,
                        target: NodeID(2),
                        group: GroupID(1),
                        joinsPrevious: number > 0
                    )
                }
                return proxies.hasRoom(for: item)
            }
            #expect(hasRoom == [true, false])
        }
    }

    @Test func `are refused by a queue that holds too many bytes, until it has lost them`() throws {
        var waiting = WaitingRequests(countMax: 9, bytesMax: 1)
        var proxies = OutgoingProxies(countMax: 9, bytesMax: 1, firstID: 1)
        let (origin, item) = (Origin(sink: Nobody(), tag: 0, deadline: 9), Self.batch.items[0])
        for round in 0..<3 {
            Self.batch.bytes.withUnsafeBytes { bytes in
                let taken = (0..<2).map { _ in waiting.add(bytes, item: item, origin: origin, until: 9) }
                let hadRoom = proxies.hasRoom(for: item)
                let request = RoutedRequest(bytes: bytes, item: item, shard: ShardID(0), epoch: Epoch(1))
                proxies.add(request, origin: origin, target: NodeID(2), group: GroupID(1), joinsPrevious: false)
                let hasRoom = proxies.hasRoom(for: item)
                #expect(taken == [true, false] && hadRoom && !hasRoom)
            }
            let sent = proxies.takeFilled { _ in NodeID(2) }
            let id = try #require(sent.first).1.id
            if round == 0 {
                _ = (waiting.takeAll(), proxies.remove(id))
            } else {
                _ = (waiting.takeExpired(at: 9), proxies.answer(id, 0))
                proxies.forgetIfDone(id)
            }
        }
    }

    @Test func `take effect together in each group where they go to several`() {
        var items = Self.batch.items
        // Assign the requests alternately to two groups.
        let slots = items.map(\.slot)
        items.joinByGroup { slot in GroupID(slots.firstIndex(of: slot).map { UInt32($0 % 2) } ?? 9) }
        #expect(items.map(\.joinsPrevious) == [false, false, false, true, false])
        #expect(items.map(\.tag) == [0, 2, 1, 3, 4])
    }

    @Test func `are sent again only when a former leader has returned all of them`() throws {
        var proxies = OutgoingProxies(countMax: 9, firstID: 1)
        for item in Self.batch.items {
            Self.batch.withRequest(item) { bytes in
                let request = RoutedRequest(bytes: bytes, item: item, shard: ShardID(0), epoch: Epoch(1))
                let origin = Origin(sink: Nobody(), tag: item.tag, deadline: 9)
                proxies.add(
                    request,
                    origin: origin,
                    target: NodeID(2),
                    group: GroupID(1),
                    joinsPrevious: item.joinsPrevious
                )
            }
        }
        let id = try #require(proxies.takeFilled { _ in NodeID(2) }.first).1.id
        let taken = [[0, 1, 2], [3, 4]].map { (message: [UInt64]) in
            for position in message { proxies.noteReturned(id, position) }
            return proxies.takeReturned(id).map(\.origin.tag)
        }
        #expect(taken == [[0], [1, 2, 3, 4]])
    }

    @Test func `can be read where the first of a message joined one that went elsewhere`() throws {
        var proxies = OutgoingProxies(countMax: 9, firstID: 1)
        for item in Self.batch.items[2...] {
            Self.batch.bytes.withUnsafeBytes { bytes in
                let start = Int(item.offset)
                let view = UnsafeRawBufferPointer(rebasing: bytes[start..<(start + Int(item.length))])
                proxies.add(
                    RoutedRequest(bytes: view, item: item, shard: ShardID(0), epoch: Epoch(1)),
                    origin: Origin(sink: Nobody(), tag: 0, deadline: 9),
                    target: NodeID(2),
                    group: GroupID(1),
                    joinsPrevious: item.joinsPrevious
                )
            }
        }
        let (_, message) = try #require(proxies.takeFilled { _ in NodeID(2) }.first)
        var batch = RequestBatch()
        _ = try message.payload.withUnsafeBytes { try ProxyFormat.decodeRequests($0, into: &batch) }
        #expect(batch.items.map(\.joinsPrevious) == [false, true, false])
    }
}
