import KVCollections
import KVFakeService
import KVRequests
import Testing

@Suite struct TrimInPlaceTests {
    private let run = MemoryKeyspace(hasTinyPages: true)

    /// 3,000 short elements, and then 50 long ones.
    private static let elements = (0..<3_050).map { "\($0)" + String(repeating: "x", count: $0 < 3_000 ? 0 : 12_000) }

    /// The long elements do not fit into this limit, but the removal of all other pages does.
    private func underSmallLimit(_ body: () throws -> Void) rethrows {
        try LimitScope([.entryPageBytes: 500_000]).enter(body)
    }

    @Test func `a list whose kept elements are too large to copy is trimmed only with the flag`() throws {
        try run.run(.rpush, words: ["l"] + Self.elements)
        try underSmallLimit {
            #expect(throws: ServiceError.changesTooMuch) { try run(.ltrim, "l", -50, -1) }
            run.trimsInPlace = true
            try run(.ltrim, "l", -50, -1)
        }
        #expect(try run(.lrange, "l", 0, -1).values?.map(\.text) == Self.elements.suffix(50).map { $0 })
        try run.verify()
    }

    @Test func `XADD caps an overgrown stream, and keeps its groups`() throws {
        for (index, value) in Self.elements.enumerated() { try run(.xadd, "s", index + 1, "f", value) }
        try run(.xgroupCreate, "s", "g", 3_040)
        try underSmallLimit {
            #expect(throws: ServiceError.changesTooMuch) { try run(.xadd, "s", "MAXLEN", 50, 4_000, "f", "new") }
            run.trimsInPlace = true
            try run(.xadd, "s", "MAXLEN", 50, 4_000, "f", "new")
        }
        #expect(try run(.xlen, "s").number == 50)
        #expect(try run(.xdel, "s", 3_001, 3_002).number == 1)
        #expect(try run(.xgroupDestroy, "s", "g").number == 1)
        try run.verify()
    }

    @Test(arguments: 1...12 as ClosedRange<UInt64>)
    func `any range is trimmed like an array, and leaks no page`(seed: UInt64) throws {
        var random = SeededGenerator(state: seed)
        let elements = (0..<2_600).map { "\($0)" + String(repeating: "y", count: random.below(20)) }
        try run.run(.rpush, words: ["l"] + elements)
        run.trimsInPlace = true
        let first = random.below(elements.count)
        let last = min(elements.count - 1, first + random.below(600))
        try run(.ltrim, "l", first, last)
        try run(.lpush, "l", "new")
        #expect(try run(.lrange, "l", 0, -1).values?.map(\.text) == ["new"] + elements[first...last], "seed \(seed)")
        try run.verify()
    }
}
