import KVBase
import KVConfiguration
import Testing

/// Tests configuration files with the quirks that editors, shells and templates introduce.
struct SavedFileTests {
    private static let text = """
        node:
          id: 7
          data_dir: daten/süd
        raft:
          heartbeat: 20ms

        """

    private static func utf16(_ mark: [UInt8], isLittleEndian: Bool) -> [UInt8] {
        mark
            + text.utf16.flatMap {
                isLittleEndian ? [UInt8($0 & 0xff), UInt8($0 >> 8)] : [UInt8($0 >> 8), UInt8($0 & 0xff)]
            }
    }

    @Test(arguments: [
        ("with a byte-order mark", [0xef, 0xbb, 0xbf] + Array(text.utf8)),
        ("as UTF-16 of Windows", utf16([0xff, 0xfe], isLittleEndian: true)),
        ("as UTF-16, the other way round", utf16([0xfe, 0xff], isLittleEndian: false)),
        ("with line ends of Windows", Array(text.replacing("\n", with: "\r\n").utf8)),
        (
            "with a byte-order mark and line ends of Windows",
            [0xef, 0xbb, 0xbf] + Array(text.replacing("\n", with: "\r\n").utf8)
        ),
        ("with line ends of old Macs", Array(text.replacing("\n", with: "\r").utf8)),
    ])
    func `a file reads the same however it was saved`(how: String, bytes: [UInt8]) throws {
        let loaded = try load(bytes: bytes).get()
        #expect(loaded.configuration.node.id == NodeID(7), "\(how)")
        #expect(loaded.configuration.node.dataDirectory == "daten/süd", "\(how)")
        #expect(loaded.origin(of: "raft.heartbeat") == .file("f.yaml", SourcePosition(line: 5, column: 14)), "\(how)")
    }

    @Test func `numbers, booleans and ids may stand in quotes, and booleans may be written as Python does`() throws {
        let text = """
            node: {id: "1", data_dir: "data"}
            insecure: "true"
            auth: {required: False}
            cluster:
              nodes: [{id: "1", peer: "127.0.0.1:7400"}, {id: '2', peer: "127.0.0.1:7401"}]
            raft: {inflight_messages: "7", heartbeat: '20ms'}
            metrics: {requests: "False"}
            """
        let configuration = try load(text).get().configuration
        #expect(configuration.node.id == NodeID(1))
        #expect(configuration.isInsecure && !configuration.authentication.isRequired)
        #expect(configuration.cluster.nodes.map(\.id) == [NodeID(1), NodeID(2)])
        #expect(configuration.raft.inflightMessages == 7)
        #expect(configuration.raft.heartbeat == .milliseconds(20))
        #expect(!configuration.metrics.countsRequests)
    }

    @Test func `half a character of UTF-16 is refused`() {
        #expect(
            problems(load(bytes: [0xff, 0xfe, 0x61, 0x00, 0x62])).first?.contains("not valid UTF-16LE") == true
        )
        #expect(problems(load(bytes: [0xff, 0xfe, 0x00, 0xd8])).first?.contains("not valid UTF-16LE") == true)
    }
}
