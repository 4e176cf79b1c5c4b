import KVBase
import KVController
import Testing

@Suite struct `the records in the state of group 0` {
    @Test func `they need feature level 10, and have no row before`() throws {
        var state = try ControllerState.grown()
        let set = ControllerCommand.recordSet("b", [7], base: 0)
        #expect(state.refuses(set, saying: "feature level 10") && !state.rows.contains { $0.row == .records })
        try state.accept(.levelRaised(10), set, .recordSet("a", [], base: 0))
        #expect(state.rows.first { $0.row == .records }?.bytes == [1, 2, 1, 0x61, 1, 0, 1, 0x62, 1, 1, 7])
        #expect(try state.reloaded() == state)
        #expect(try set.encoded.withUnsafeBytes { try ControllerCommand($0) } == set)
    }

    @Test func `a late command cannot bring an older value back`() throws {
        var state = try ControllerState.grown()
        try state.accept(.levelRaised(10), .recordSet("a", [1], base: 0), .recordSet("a", [], base: 1))
        #expect(state.refuses(.recordSet("a", [1], base: 0), saying: "changed meanwhile"))
    }

    @Test func `their number is limited`() throws {
        var state = try ControllerState.grown()
        try state.accept(.levelRaised(10))
        for number in 0..<ControllerFormat.recordsMax { try state.accept(.recordSet("r\(number)", [1], base: 0)) }
        #expect(state.refuses(.recordSet("more", [1], base: 0), saying: "already has"))
        try state.accept(.recordSet("r0", [2], base: 1))
    }

    @Test(
        arguments: [
            [2, 1, 1, 0x61, 1, 0], [1, 0], [1, 1, 0, 1, 0], [1, 1, 1, 0x61, 0, 0], [1, 1, 1, 0xff, 1, 0],
            [1, 2, 1, 0x61, 1, 0, 1, 0x61, 1, 0], [1, 1, 1, 0x61, 1, 0, 0],
        ] as [[UInt8]]
    )
    func `a malformed row is refused`(row: [UInt8]) {
        #expect(throws: DecodingError.self) { try row.withUnsafeBytes { try ClusterRecords($0) } }
    }
}
