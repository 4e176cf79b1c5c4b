import Testing

@testable import KVReplication

struct StandbyPaceTests {
    private func bytesSent(in seconds: UInt64, tickMilliseconds: UInt64, rate: Int, idleSeconds: UInt64 = 0) -> Int {
        var (pace, sent) = (StandbyPace(now: 0), 0)
        for milliseconds in stride(from: 0, through: (idleSeconds + seconds) * 1_000, by: Int(tickMilliseconds)) {
            pace.refill(bytesPerSecond: rate, now: milliseconds * 1_000_000)
            while milliseconds >= idleSeconds * 1_000, pace.maySend {
                let bytes = min(256 << 10, pace.chunkBytesMax)
                pace.spend(bytes)
                sent += bytes
            }
        }
        return sent
    }

    @Test(arguments: [64 << 10, 32 << 20], [10, 200] as [UInt64])
    func `a transfer reaches its rate, and saves no burst while it waits`(rate: Int, tick: UInt64) {
        let sent = bytesSent(in: 10, tickMilliseconds: tick, rate: rate, idleSeconds: 60)
        #expect((10 * rate...21 * rate / 2).contains(sent))
    }

    @Test func `transfers share the rate, and yield to a repair`() {
        #expect(StandbyPace.share(of: 1_600, among: 2, isRepairing: false) == 800)
        #expect(StandbyPace.share(of: 1_600, among: 2, isRepairing: true) == 100)
    }
}
