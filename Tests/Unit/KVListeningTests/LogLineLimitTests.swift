import KVListening
import Testing

@Test func `a flood of slow requests gets ten log lines in each second`() {
    let limit = LogLineLimit()
    for second: UInt64 in [5, 6] { #expect((0..<100).count { _ in limit.admit(inSecond: second) } == 10) }
}
