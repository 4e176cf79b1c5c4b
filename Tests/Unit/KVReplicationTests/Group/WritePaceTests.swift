import Testing

@testable import KVReplication

struct WritePaceTests {
    private let second: UInt64 = 1_000_000_000

    @Test(arguments: [(0.5, 1_000), (0.625, 225), (0.75, 100), (0.99, 16)])
    func `the rate falls as the pressure rises`(pressure: Double, megabytes: Int) {
        var (pace, written) = (WritePace(), 0)
        pace.measured(pressure: pressure)
        // Clients offer 10 MB at each tick, for one second.
        for now in stride(from: 0, to: second, by: 10_000_000) {
            for _ in 0..<100 where pace.allowsWrite(at: now) {
                pace.wrote(bytes: 100_000, at: now)
                written += 100_000
            }
        }
        #expect((megabytes * 980_000...megabytes * 1_000_000).contains(written))
    }

    @Test func `a huge write delays the next one by 20 ms, or until the pressure falls`() {
        var pace = WritePace()
        pace.measured(pressure: 0.9)
        pace.wrote(bytes: 1 << 30, at: second)
        #expect(pace.allowsWrite(at: second + 19_999_999) == false)
        #expect(pace.allowsWrite(at: second + 20_000_000) == true)
        pace.measured(pressure: 0.4)
        #expect(pace.allowsWrite(at: second) == true)
    }
}
