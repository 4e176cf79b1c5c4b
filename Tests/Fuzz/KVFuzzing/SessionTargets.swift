import KVBase
import KVConfiguration
import KVFakeService
import KVFakeStream
import KVRequests
import KVTelemetry
import Logging
import NIOCore
import NIOEmbedded

@testable import KVRESP
@testable import KVRedisCommands

/// Fuzzes whole Redis client sessions, and configuration from files, variables and flags.
enum SessionTargets {
    static let all = [
        FuzzTarget(name: "resp-session", seeds: sessions) { converse($0) },
        FuzzTarget(name: "configuration", seeds: configurations) { configure($0) },
    ]

    /// Sends the input to a Redis server, which must run or refuse each command without trapping.
    static func converse(_ bytes: UnsafeRawBufferPointer) {
        // Without an explicit limit, a few bytes of input could ask for a reply of 512 MiB.
        let service = FakeService(limits: KVRequests.RequestLimits(valueBytesMax: Limits.valueBytesDefault))
        service.startChanges()
        let loop = EmbeddedEventLoop()
        let stream = FakeStream(on: loop)
        let server = RESPServer(
            service: service,
            settings: RESPSettings(node: NodeID(1), softwareVersion: "0") { service.now },
            metrics: MetricRegistry(),
            logger: Logger(label: "fuzz") { _ in SwiftLogNoOpLogHandler() }
        )
        server.adopt(stream)
        // Two reads, so that a command can start in the borrowed bytes and continue in the session's buffer.
        for part in [bytes[..<(bytes.count / 2)], bytes[(bytes.count / 2)...]] {
            stream.receive(ByteBuffer(bytes: part))
            loop.run()
        }
        // Clean up as if the client had disconnected.
        stream.close()
        try? loop.syncShutdownGracefully()
    }

    @Sendable static func sessions() -> [[UInt8]] {
        [
            "SET k v EX 10 NX GET\r\nGETEX k PERSIST\r\nSCAN 0 MATCH k* COUNT 10 TYPE string\r\n",
            "MULTI\r\nSET {k}a 1\r\nINCRBYFLOAT {k}b 1e-5\r\nWATCH x\r\nEXEC\r\nDISCARD\r\nRESET\r\n",
            "HELLO 3 AUTH a b SETNAME c\r\nCLIENT LIST ID 1 2\r\nCLIENT KILL ADDR 1.2.3.4:5\r\nCLIENT SETINFO LIB-NAME x\r\n",
            "COMMAND DOCS get\r\nCOMMAND GETKEYS MSET a 1 b 2\r\nCONFIG SET maxclients 1x\r\nCONFIG GET *\r\nSLOWLOG GET -2\r\n",
            "CLUSTER GETKEYSINSLOT 99999 -1\r\nCLUSTER KEYSLOT {}{a}\r\nMEMORY USAGE k SAMPLES 9\r\nOBJECT FREQ k\r\n",
            "SETRANGE k 536870911 x\r\nGETRANGE k -9223372036854775808 9223372036854775807\r\nEXPIRE k -1 GT LT\r\n",
            "SET k v\r\nKV.CHANGES 0 PREFIX k KEY a COUNT 5 NOVALUES ALLDBS\r\nKV.CHANGES $ BLOCK 9223372036854775807\r\n",
            "KV.SESSION DO 1 18446744073709551615 0 SET k v\r\nKV.SESSION OPEN -5\r\nCOPY a{x} b{x} DB 0 REPLACE\r\n",
            "*3\r\n$3\r\nSET\r\n$0\r\n\r\n$2\r\n\r\n\r\nKEYS [a-\\\r\nKEYS ?*[^z]\\*\r\nGETDEL \"\\x00\\n\"\r\nQUIT\r\n",
        ].map { Array($0.utf8) }
    }

    /// Splits the input into a configuration file, an environment variable, a flag and a runtime change.
    ///
    /// Each must be accepted, or refused with a reason.
    static func configure(_ bytes: UnsafeRawBufferPointer) {
        var input = FuzzInput(bytes)
        let file = input.piece()
        let variable = String(decoding: input.piece(), as: UTF8.self)
        let flag = String(decoding: input.piece(), as: UTF8.self)
        let name = String(decoding: input.piece(), as: UTF8.self)
        let value = String(decoding: input.remainder(), as: UTF8.self)
        let sources = ConfigurationLoader.Sources(
            file: ("f.yaml", file),
            environment: ["KVNODE_RAFT_HEARTBEAT": variable],
            flags: flag.isEmpty ? [] : [flag]
        )
        do throws(ConfigurationError) {
            let loaded = try ConfigurationLoader.load(sources)
            consume(ConfigurationWriter.listing(loaded))
            do throws(LoadedConfiguration.ChangeError) {
                var running = RunningConfiguration(loaded)
                running.adopt([name: value], renewed: [name])
                consume(running.shown)
                try running.change(name, to: value)
                require(LoadedConfiguration.livePaths.contains(name), "\(name) was changed while running")
                consume(running.shown)
            } catch {
                consume(error)
            }
        } catch {
            require(!error.problems.isEmpty, "a refusal without a problem")
        }
    }

    @Sendable static func configurations() -> [[UInt8]] {
        [
            ("node: {id: 1, data_dir: d}\n", "60ms", "raft.election_timeout=300ms", "logging.level", "debug"),
            ("node: {id: 1, data_dir: d}\nalarms: {disk_free: 1GiB}\n", "", "", "alarms.disk_free", "2GiB"),
            ("node:\n  id: 7\n  data_dir: \"a\\x00b\"\n", "5", "node.id=x", "limits.connections", "0"),
        ].map { file, variable, flag, name, value in
            var bytes: [UInt8] = []
            for piece in [file, variable, flag, name] { bytes.append(piece: Array(piece.utf8)) }
            return bytes + Array(value.utf8)
        }
    }
}
