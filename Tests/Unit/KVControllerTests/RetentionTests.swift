import KVBase
import KVController
import Testing

@Suite struct `the retention in the state of group 0` {
    private let keep = ControllerCommand.retentionSet(milliseconds: 60_000, bytes: 300, atMilliseconds: 5_000)

    @Test func `it needs feature level 6, and has no row before`() throws {
        var state = try ControllerState.grown()
        #expect(state.refuses(keep, saying: "feature level 6") && !state.rows.contains { $0.row == .changes })
        try state.accept(.levelRaised(6), keep)
        #expect(state.rows.first { $0.row == .changes }?.bytes == [1, 0x88, 0x27, 0xe0, 0xd4, 3, 0xac, 2])
        #expect(try state.reloaded() == state)
        #expect(try keep.encoded.withUnsafeBytes { try ControllerCommand($0) } == keep)
    }

    @Test func `the generation grows even if the clock goes back`() throws {
        var state = try ControllerState.grown()
        try state.accept(.levelRaised(6), keep, .retentionSet(milliseconds: 0, bytes: 0, atMilliseconds: 7))
        #expect(state.retention.generation == 5_001 && !state.retention.isOn)
        #expect(state.refuses(.retentionSet(milliseconds: 1, bytes: 0, atMilliseconds: 8), saying: "not possible"))
    }
}
