import KVRequests
import Testing

struct ByteBudgetTests {
    @Test func `parts of one budget refuse when their sum exceeds it`() {
        let whole = ByteBudget(bytesMax: 100)
        let (first, second) = (ByteBudget(bytesMax: 80, partOf: whole), ByteBudget(bytesMax: 500, partOf: whole))
        #expect(second.bytesMax == 100)
        #expect(first.add(60) && second.isHalfUsed && !second.isExceeded)
        #expect(!second.add(41) && first.isExceeded)
        second.remove(41)
        #expect(!first.add(21) && !second.isExceeded)
        first.remove(81)
        #expect(whole.bytes == 0)
    }
}
