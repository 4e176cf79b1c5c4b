import KVService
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
        #expect(weights((.setbit, "a 800000 1"), (.setbit, "a 5 1"), (.setbit, "a 800080 1")) == [100_000, 0, 10])
        #expect(weights((.setbit, "large 0 1"), (.bitop, "OR to large a")) == [500_000, 500_000])
        #expect(weights((.bitfield, "a GET u8 9999999 set u16 #50000 1")) == [100_000])
    }

    /// The weights of a read that a transaction has twice.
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
        #expect(weights(ofRead: .hget, ["h", "a"], on: .spread) == [131_072, 131_072])
        #expect(weights(ofRead: .hmget, ["h", "a", "b"], on: .spread) == [262_144, 262_144])
        #expect(weights(ofRead: .lindex, ["l", "0"], on: .bytes(100)) == [0, 0])
    }

    @Test func `small and invalid commands weigh nothing`() {
        #expect(weights((.setbit, "a 7 1"), (.setbit, "a -1 1"), (.setbit, "a 4000000000 1")) == [0, 0, 0])
        #expect(weights((.bitfield, "a SET"), (.bitfield, "a SET u9999999999999 #999999999 1")) == [0, 0])
    }
}
