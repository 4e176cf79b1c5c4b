import KVRequests
import Testing

@testable import KVReplication

@Test func `the slices of many events are bounded, and hold all events in order`() {
    var events = KeyEvents()
    for number in 0..<20_000 { Array("key\(number)".utf8).withUnsafeBytes { events.append(.new, $0) } }
    var (slices, joined, count) = (EventSlices(events), KeyEvents(), 0)
    while let slice = slices.next() {
        #expect(slice.bytes.count < EventSlices.bytesMax + 10)
        joined.append(slice)
        count += 1
    }
    #expect(joined == events && count == 3)
}
