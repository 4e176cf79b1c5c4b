import Testing

@testable import KVReplication

struct WriteThrottleTests {
    @Test(arguments: [(0.125, 2), (0.5, 16), (1, 256)] as [(Double, UInt64)])
    func `the pause for 256 KB doubles with each eighth of the slowdown`(slowdown: Double, milliseconds: UInt64) {
        var throttle = WriteThrottle()
        throttle.charge(bytes: 256_000, slowdown: slowdown)
        let pause = throttle.beginPause()
        #expect(pause == milliseconds * 1_000_000 && throttle.isPausing)
    }

    @Test func `small writes add up, and no pause exceeds half a second`() {
        var (throttle, pauses) = (WriteThrottle(), [UInt64?]())
        for bytes in [600, 600, 100_000_000] {
            throttle.charge(bytes: bytes, slowdown: 1)
            pauses.append(throttle.beginPause())
            throttle.endPause()
        }
        #expect(pauses == [nil, 1_200_000, 500_000_000])
    }
}
