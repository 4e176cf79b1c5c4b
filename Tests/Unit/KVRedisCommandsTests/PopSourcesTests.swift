import KVRequests
import Testing

@testable import KVRedisCommands

@Test func `a blocking pop gets its own requests, whichever pop came before it`() {
    var encoder = PopSources()
    for (side, lastKey): (String, UInt8) in [("LEFT", 9), ("LEFT", 9), ("RIGHT", 9), ("RIGHT", 10)] {
        let (keys, end) = ((0...lastKey).map { [$0] }, Array(side.utf8))
        var expected = RequestBatch()
        expected.collection(.llen, [[lastKey]], tag: 0, packedElementsMax: 5)
        expected.collection(.lmpop, [Array("1".utf8), [lastKey], end], tag: 0, packedElementsMax: 5)
        let sources = encoder.sources(of: .init(command: .lmpop, packedElementsMax: 5, options: [end], keys: keys))
        #expect(sources.last == BlockingRequest.Source(key: [lastKey], expected))
    }
}
