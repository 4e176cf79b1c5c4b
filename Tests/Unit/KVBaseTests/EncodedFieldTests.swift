import KVBase
import Testing

@Suite struct EncodedFieldTests {
    @Test func `a byte and a flag take one byte, and other numbers are varints`() {
        #expect([UInt8](fields: UInt8(200), true, false) == [200, 1, 0])
        #expect([UInt8](fields: 200, UInt32(1), UInt64(300)) == [0xc8, 1, 1, 0xac, 2])
    }

    @Test func `ids are varints`() {
        #expect([UInt8](fields: NodeID(300), ReplicaID(2), GroupID(3), ShardID(4), Epoch(5)) == [0xac, 2, 2, 3, 4, 5])
    }

    @Test func `random ids keep their width`() {
        #expect([UInt8](fields: Incarnation(0x0102)) == [2, 1, 0, 0, 0, 0, 0, 0])
        #expect([UInt8](fields: ClusterID(high: 1, low: 2)) == [1, 0, 0, 0, 0, 0, 0, 0, 2, 0, 0, 0, 0, 0, 0, 0])
    }

    @Test func `texts and arrays begin with their count`() {
        let (raw, numbers): ([UInt8], [UInt64]) = ([200, 7], [200, 7])
        #expect([UInt8](fields: "é", raw) == [2, 0xc3, 0xa9, 2, 200, 7])
        #expect([UInt8](fields: numbers, [raw]) == [2, 0xc8, 1, 7, 1, 2, 200, 7])
    }

    @Test func `a dictionary is written by ascending key`() {
        var bytes: [UInt8] = [9]
        bytes.append(fields: [GroupID(2): NodeID(7), GroupID(1): NodeID(8), GroupID(3): NodeID(6)])
        #expect(bytes == [9, 3, 1, 8, 2, 7, 3, 6])
    }
}
