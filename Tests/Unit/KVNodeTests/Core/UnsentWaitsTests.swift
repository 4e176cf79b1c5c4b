import KVBase
import KVTransport
import Testing

@testable import KVNodeCore

@Suite struct UnsentWaitsTests {
    @Test func `messages keep their order, and those beyond one peer's limit are lost`() {
        let payload = [UInt8](repeating: 0, count: UnsentWaits.bytesMax / 3)
        var unsent = UnsentWaits()
        for id: UInt64 in 1...4 {
            let call = PeerCall(.answer, id: id, topic: PeerTopic.wait.rawValue, payload: payload)
            unsent.append(call, for: NodeID(id == 4 ? 2 : 1))
        }
        var ids: [UInt64] = []
        for node in unsent.nodes {
            while let call = unsent.first(for: node) {
                ids.append(call.id)
                unsent.removeFirst(for: node)
            }
        }
        #expect(ids == [1, 2, 4])
        #expect(unsent.isEmpty)
    }
}
