import KVListening
import NIOCore
import NIOPosix
import Testing

struct ClientLoopsTests {
    @Test(arguments: [(1, 1), (2, 2), (3, 3), (4, 3), (5, 4)])
    func `clients leave the home loop alone from four loops on`(loops: Int, serving: Int) async throws {
        let group = MultiThreadedEventLoopGroup(numberOfThreads: loops)
        let home = group.next()
        let chosen = Set(ClientLoops(of: group, home: home).makeIterator().map { ObjectIdentifier($0) })
        #expect(chosen.count == serving)
        #expect(chosen.contains(ObjectIdentifier(home)) == (loops == serving))
        try await group.shutdownGracefully()
    }
}
