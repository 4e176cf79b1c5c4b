import KVFakeStream
import NIOEmbedded
import Testing

@testable import KVRESP

extension RESPServer {
    func adopt(_ channel: EmbeddedChannel) throws { adopt(try channel.fakeStream()) }
}

extension EmbeddedChannel {
    func connection() throws -> RESPConnection { try #require(try fakeStream().owner as? RESPConnection) }
}
