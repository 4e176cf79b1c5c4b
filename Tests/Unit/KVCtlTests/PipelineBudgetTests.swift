import Testing

@testable import kvctl

struct PipelineBudgetTests {
    private static let unknown = ArraySlice<UInt64?>(repeating: nil, count: 500)

    @Test func `a pipeline ends at 1 MiB or 128 keys, and a larger value goes alone`() {
        let budget = PipelineBudget()
        #expect(budget.keyCount(ofSizes: ArraySlice(repeating: 200_000, count: 60)) == 5)
        #expect(budget.keyCount(ofSizes: ArraySlice(repeating: 50, count: 500)) == 128)
        #expect(budget.keyCount(ofSizes: [50, 0, .max, 50]) == 2)
        #expect(budget.keyCount(ofSizes: [50_000_000, 50]) == 1)
    }

    @Test func `without sizes, pipelines grow slowly and shrink after a large reply`() {
        var budget = PipelineBudget()
        #expect(budget.keyCount(ofSizes: Self.unknown) == 1)
        for _ in 0..<100 { budget.notePipeline(largestReplyBytes: 50) }
        #expect(budget.keyCount(ofSizes: Self.unknown) == 16)
        budget.notePipeline(largestReplyBytes: 500_000)
        budget.notePipeline(largestReplyBytes: 50)
        #expect(budget.keyCount(ofSizes: Self.unknown) == 2)
    }
}
