import KVBase
import KVController
import Testing

@Suite struct `the eviction rules in the state of group 0` {
    private var rules = EvictionRules()

    init() {
        rules[.general] = EvictionRule(.allKeysLRU, bytesMax: 300)
        rules[EvictionScope(.first)] = EvictionRule(.noEviction, bytesMax: 0)
    }

    @Test func `they need feature level 9, and have no row before`() throws {
        var state = try ControllerState.grown()
        let set = ControllerCommand.evictionSet(rules, generation: 5)
        #expect(state.refuses(set, saying: "feature level 9") && !state.rows.contains { $0.row == .eviction })
        try state.accept(.levelRaised(9), set)
        #expect(state.rows.first { $0.row == .eviction }?.bytes == [1, 5, 2, 0, 0, 0, 16, 1, 0xac, 2])
        #expect(try state.reloaded() == state)
        #expect(try set.encoded.withUnsafeBytes { try ControllerCommand($0) } == set)
    }

    @Test func `a late command cannot bring older rules back`() throws {
        var state = try ControllerState.grown()
        try state.accept(.levelRaised(9), .evictionSet(EvictionRules(), generation: 6))
        #expect(state.refuses(.evictionSet(rules, generation: 6), saying: "changed meanwhile"))
    }

    @Test func `a database with its own rule is outside the general scope`() {
        #expect(rules.databases(of: .general) == DatabaseSet(rawValue: 0xfffe))
        #expect(rules.measuredDatabases == DatabaseSet(rawValue: 0xfffe))
    }

    @Test(
        arguments: [
            [2, 5, 0], [1, 0, 0], [1, 5, 1, 17, 1, 0], [1, 5, 1, 0, 10, 0], [1, 5, 2, 3, 1, 0, 3, 1, 0], [1, 5, 0, 0],
        ] as [[UInt8]]
    )
    func `a malformed row is refused`(row: [UInt8]) {
        var state = ControllerState()
        #expect(throws: DecodingError.self) { try row.withUnsafeBytes { try state.takeEviction($0) } }
    }
}
