import KVBase
import KVEnvironment
import Testing

@testable import KVNodeCore

struct OpenCallsTests {
    private final class NoTimeout: ScheduledJob {
        func cancel() {}
    }

    @Test func `a silent peer uses up only its own calls, and only its answer ends one`() throws {
        let (silent, other) = (NodeID(2), NodeID(3))
        var calls = OpenCalls(firstID: .max)
        while let id = calls.makeID(for: silent) {
            calls.add(OpenCalls.Call(target: silent, timeoutNanoseconds: 1, timeout: NoTimeout()) { _ in }, id: id)
        }
        #expect(calls.ids(to: silent).count == 4_096)
        #expect(calls.makeID(for: other) != nil)
        #expect(calls.take(0, to: other) == nil)
        #expect(calls.take(0, to: silent) != nil)
        #expect(calls.makeID(for: silent) != nil)
    }
}
