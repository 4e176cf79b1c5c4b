import Testing

@testable import KVStorage

struct ArenaPoolTests {
    @Test func `only a bounded amount of reused memory is in use at a time`() {
        let size = 1 << 20
        let pool = ArenaPool(reusedBytesMax: size)
        let fresh = (0..<2).map { _ in pool.take(size, alignment: 64) }
        for arena in fresh { pool.give(arena.memory, size, wasReused: arena.isReused) }
        let next = (0..<2).map { _ in pool.take(size, alignment: 64) }
        #expect((fresh + next).map(\.isReused) == [false, false, true, false])
        for arena in next { pool.give(arena.memory, size, wasReused: arena.isReused) }
        let last = pool.take(size, alignment: 64)
        #expect(last.isReused)
        pool.give(last.memory, size, wasReused: last.isReused)
    }
}
