import KVBase
import KVRequests
import Testing

/// Times in requests and replies are shifted between real time and log time.
@Suite struct `moments that clients name` {
    private static let moment: UInt64 = 1_700_000_000_000

    private static func batch(_ fill: (inout RequestBatch, UnsafeRawBufferPointer) -> Void) -> RequestBatch {
        var batch = RequestBatch()
        Array("key".utf8).withUnsafeBytes { fill(&batch, $0) }
        return batch
    }

    private static func put(_ batch: inout RequestBatch, _ key: UnsafeRawBufferPointer, _ expiry: Expiry) {
        batch.put(key, key, tag: 0, condition: .version(7), expiry: expiry)
    }

    /// The expiries in an encoded request, including its nested requests.
    private static func expiries(_ bytes: UnsafeRawBufferPointer) throws -> [Expiry] {
        let request = try Request(bytes, from: .logged)
        return switch request.body {
        case .put(_, _, let expiry), .expire(let expiry, _): [expiry]
        case .transaction(let inner):
            try Request.requests(ofTransaction: inner).flatMap { request in
                switch request.body {
                case .put(_, _, let expiry), .expire(let expiry, _): [expiry]
                default: [] as [Expiry]
                }
            }
        case .inSession(_, let inner), .once(_, _, let inner): try expiries(inner)
        default: []
        }
    }

    private static func moved(_ batch: RequestBatch, by milliseconds: Int64) throws -> [Expiry]? {
        try Array(batch.bytes[Int(batch.items[0].offset)...]).withUnsafeBytes { bytes in
            try Request.movingMoments(of: bytes, by: milliseconds)?.withUnsafeBytes { try expiries($0) }
        }
    }

    @Test func `those of a write and of an expire move, there and back`() throws {
        let put = Self.batch { Self.put(&$0, $1, .at(milliseconds: Self.moment)) }
        #expect(try Self.moved(put, by: 5_000) == [.at(milliseconds: Self.moment + 5_000)])
        #expect(try Self.moved(put, by: -5_000) == [.at(milliseconds: Self.moment - 5_000)])
        let expire = Self.batch { $0.expire($1, .at(milliseconds: 1), tag: 0) }
        #expect(try Self.moved(expire, by: 5_000) == [.at(milliseconds: 5_001)])
        #expect(try Self.moved(expire, by: -5_000) == [.at(milliseconds: 1)])
    }

    @Test func `a request without absolute times is unchanged`() throws {
        for expiry in [Expiry.none, .keep, .after(milliseconds: 5)] {
            #expect(try Self.moved(Self.batch { Self.put(&$0, $1, expiry) }, by: 5_000) == nil)
        }
        #expect(try Self.moved(Self.batch { $0.delete($1, tag: 0) }, by: 5_000) == nil)
    }

    @Test func `a moment that is too far stays too far`() throws {
        let far = Self.batch { Self.put(&$0, $1, .at(milliseconds: StoredValue.expiryMax + 1)) }
        #expect(try Self.moved(far, by: 5_000) == [.at(milliseconds: StoredValue.expiryMax + 1)])
    }

    @Test func `those within a transaction and within a session move`() throws {
        var batch = Self.batch { batch, key in
            Self.put(&batch, key, .at(milliseconds: Self.moment))
            batch.delete(key, tag: 0)
            Self.put(&batch, key, .after(milliseconds: 9))
        }
        let isOne = batch.joinAsTransaction(from: 0, tag: 0)
        #expect(isOne)
        let expected: [Expiry] = [.at(milliseconds: Self.moment + 7), .after(milliseconds: 9)]
        #expect(try Self.moved(batch, by: 7) == expected)
        batch.putLastInSession(SessionStamp(session: 1, sequence: 2, lowestOutstanding: 1), tag: 0)
        #expect(try Self.moved(batch, by: 7) == expected)
    }

    @Test func `one under a token moves by whole minutes, so that a retry is the same request`() throws {
        var batch = Self.batch { Self.put(&$0, $1, .at(milliseconds: Self.moment)) }
        batch.doLastOnce(token: Array("token".utf8), keepMilliseconds: 60_000, tag: 0)
        for distance: Int64 in [60_001, 90_000, 120_000] {
            #expect(try Self.moved(batch, by: distance) == [.at(milliseconds: Self.moment + 120_000)])
            #expect(try Self.moved(batch, by: -distance) == [.at(milliseconds: Self.moment - 120_000)])
        }
    }

    @Test func `those of replies move back, also within a transaction's`() throws {
        var inner: [UInt8] = []
        ReplyFormat.append(Reply(.found, version: 3, expiresAt: Self.moment), tag: 0, to: &inner)
        ReplyFormat.append(Reply(.found, version: 4), tag: 1, to: &inner)
        var found: [UInt64] = []
        inner.withUnsafeBytes { bytes in
            let reply = Reply(.done, version: 9, expiresAt: 0, value: bytes)
            reply.movingMoments(earlierBy: 5_000, isOfTransaction: true) { moved in
                try? ReplyFormat.decode(moved.value ?? .empty) { _, reply in found.append(reply.expiresAt) }
            }
            // Outside a transaction, the same bytes are an opaque value.
            reply.movingMoments(earlierBy: 5_000, isOfTransaction: false) {
                #expect($0.value?.elementsEqual(bytes) == true)
            }
        }
        #expect(found == [Self.moment - 5_000, 0])
    }
}
