import KVBase
import KVRequests
import Testing

struct WriteScaleTests {
    private func weights(_ commands: (CollectionCommand, String)...) -> [Int] {
        var scale = WriteScale()
        return commands.map { command, line in
            var batch = RequestBatch()
            batch.collection(command, line.split(separator: " ").map { Array($0.utf8) }, tag: 0)
            return batch.bytes.withUnsafeBytes { bytes in
                guard WriteScale.mayWeigh(bytes, batch.items[0].operation) else { return 0 }
                return scale.add(bytes) { .bytes($0.elementsEqual("large".utf8) ? 500_000 : 0) }
            }
        }
    }

    @Test func `a bit command weighs as much as its bitmap, once`() {
        #expect(weights((.setbit, "large 0 1"), (.setbit, "large 5 1")) == [500_000, 0])
        #expect(weights((.setbit, "a 800000 1"), (.bitop, "OR to large a")) == [0, 500_000])
    }

    @Test func `a comparison weighs as much as the stored string`() {
        #expect(weights((.setIf, "large IFEQ a b none 0"), (.delifeq, "large a")) == [500_000, 500_000])
        #expect(weights((.deleteIf, "large IFNE a"), (.deleteIf, "a IFNE a")) == [500_000, 0])
    }

    @Test func `a command with very many keys is weighed without looking them up`() {
        var (scale, batch, lookUps) = (WriteScale(), RequestBatch(), 0)
        batch.collection(.sunionstore, (0...SessionLimits.transactionRequestsMax).map { Array("\($0)".utf8) }, tag: 0)
        let weight = batch.bytes.withUnsafeBytes { bytes in
            scale.add(bytes) { _ in
                lookUps += 1
                return .bytes(0)
            }
        }
        #expect([weight, lookUps] == [Limits.valueBytesMax, 0])
    }

    /// Adds the same read to a `WriteScale` twice, as a transaction might, and returns both weights.
    private func weights(ofRead command: CollectionCommand, _ words: [String], on stored: WriteScale.Stored) -> [Int] {
        var (scale, batch) = (WriteScale(), RequestBatch())
        batch.collection(command, words.map { Array($0.utf8) }, tag: 0)
        let first: Int = batch.bytes.withUnsafeBytes { bytes in scale.add(bytes) { _ in stored } }
        let second: Int = batch.bytes.withUnsafeBytes { bytes in scale.add(bytes) { _ in stored } }
        return [first, second]
    }

    @Test func `a bitmap that is searched again weighs nothing more`() {
        #expect(weights(ofRead: .bitcount, ["a"], on: .bytes(100_000)) == [100_000, 0])
        #expect(weights(ofRead: .bitpos, ["a", "1"], on: .bytes(100_000)) == [100_000, 0])
    }

    @Test func `each read of an element weighs something, unless its collection is packed`() {
        let hash = WriteScale.Stored.spread(count: 9, elementBytes: 100_000)
        #expect(weights(ofRead: .hget, ["h", "a"], on: hash) == [100_000, 100_000])
        #expect(weights(ofRead: .hmget, ["h", "a", "b"], on: hash) == [200_000, 200_000])
        #expect(weights(ofRead: .lindex, ["l", "0"], on: .bytes(100)) == [0, 0])
    }

    private static let reaches: [(CollectionCommand, String, Int)] = [
        (.lpop, "k", 1), (.spop, "k 7", 7), (.zpopmin, "k 999", 50), (.lmove, "k to LEFT LEFT", 1),
        (.lmpop, "1 k LEFT", 1), (.zmpop, "1 k MIN COUNT 3", 3), (.xreadgroup, "GROUP g c COUNT 4 STREAMS k >", 4),
        (.xreadgroup, "GROUP g c STREAMS COUNT 1", 50), (.sunionstore, "to a b", 100), (.sort, "k", 50),
        (.lrange, "k 0 9", 10), (.lrange, "k 0 -1", 50), (.zrange, "k 0 1 BYSCORE", 50),
        (.zrangebyscore, "k 0 9 LIMIT 0 2 WITHSCORES", 2), (.lpush, "k x", 0), (.lpop, "k many", 0),
    ]

    @Test(arguments: reaches)
    func `a command weighs as much as the elements that it can return or copy`(
        command: CollectionCommand,
        line: String,
        count: Int
    ) {
        let words = line.split(separator: " ").map(String.init)
        #expect(weights(ofRead: command, words, on: .spread(count: 50, elementBytes: 10_000))[0] == count * 10_000)
    }

    @Test func `a command on collections weighs at most the longest reply, and less if its size is a guess`() {
        #expect(weights(ofRead: .lpop, ["k", "900"], on: .spread(count: 900, elementBytes: 1 << 20))[0] == 512 << 20)
        #expect(weights(ofRead: .lpop, ["k", "\(Int.max)"], on: .assumed(1 << 20))[0] == 16 << 20)
        #expect(weights(ofRead: .sort, ["k", "GET", "*"], on: .bytes(100))[0] == 16 << 20)
    }

    @Test func `a pop of one element is not weighed while all elements are short`() {
        func mayWeigh(_ words: String...) -> Bool {
            var batch = RequestBatch()
            batch.collection(.lpop, words.map { Array($0.utf8) }, tag: 0)
            return batch.bytes.withUnsafeBytes { WriteScale.mayWeigh($0, .collectionWrite, hasLongElements: false) }
        }
        #expect(!mayWeigh("k") && mayWeigh("k", "100"))
    }

    @Test func `small and invalid commands weigh nothing`() {
        #expect(weights((.setbit, "a 7 1"), (.setbit, "a -1 1"), (.setbit, "a 4000000000 1")) == [0, 0, 0])
        #expect(weights((.bitfield, "a SET"), (.bitfield, "a SET u9999999999999 #999999999 1")) == [0, 0])
    }
}
