import KVBase
import KVRequests
import Testing

struct RenewalTests {
    private func put(condition: Condition = .none, expiry: Expiry = .none) -> Renewal? {
        var batch = RequestBatch()
        Array("lock".utf8).withUnsafeBytes { batch.put($0, $0, tag: 0, condition: condition, expiry: expiry) }
        return batch.bytes.withUnsafeBytes { Renewal($0) }
    }

    private func isConfirmed(_ command: CollectionCommand, _ line: String, stored: ResultToken) -> Bool {
        var (batch, result) = (RequestBatch(), [UInt8]())
        batch.collection(command, line.split(separator: " ").map { Array($0.utf8) }, tag: 0)
        result.append(token: .array(1))
        result.append(token: stored)
        guard let renewal = batch.bytes.withUnsafeBytes({ Renewal($0) }) else { return false }
        return result.withUnsafeBytes { renewal.isConfirmed(by: Reply(.result, value: $0)) }
    }

    @Test func `a string is renewed only by a value that is no longer`() {
        let replies = [Reply(.found, integer: 4), Reply(.found, integer: 3), Reply(.absent)]
        func verdicts(_ renewal: Renewal?) -> [Bool] { replies.map { renewal?.isConfirmed(by: $0) == true } }
        #expect(verdicts(put(expiry: .after(milliseconds: 9))) == [true, false, false])
        #expect(verdicts(put(condition: .present)) == [true, false, true])
        #expect(verdicts(put(condition: .absent)) == [true, true, false])
        // The first put of an MSET would admit all the others.
        #expect(verdicts(put()) == [false, false, false])
    }

    @Test func `members and fields are renewed only if they exist`() {
        let old = Array("old".utf8)
        let renewing = [
            isConfirmed(.zadd, "z GT CH 2 m", stored: .score(1)), isConfirmed(.zadd, "z xx 2 m", stored: .null),
            isConfirmed(.sadd, "s m", stored: .integer(1)),
            old.withUnsafeBytes { isConfirmed(.hset, "h f new", stored: .bytes($0)) },
        ]
        let adding = [
            isConfirmed(.zadd, "z 2 m", stored: .null), isConfirmed(.sadd, "s m", stored: .integer(0)),
            isConfirmed(.hset, "h f new", stored: .null), isConfirmed(.rpush, "l m", stored: .integer(1)),
            old.withUnsafeBytes { isConfirmed(.hset, "h f longer", stored: .bytes($0)) },
        ]
        #expect(!renewing.contains(false), "\(renewing)")
        #expect(!adding.contains(true), "\(adding)")
    }
}
