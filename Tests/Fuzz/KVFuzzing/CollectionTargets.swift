import KVBase
import KVCollections
import KVFakeService
import KVRequests

/// Fuzzes collection commands with arbitrary arguments and with corrupt rows.
enum CollectionTargets {
    static let all = [
        FuzzTarget(name: "collection-commands", seeds: { [commandSeed] }, run: runCommands),
        FuzzTarget(name: "collection-rows", seeds: { [[0, 0, 0, 1], [3, 9, 0, 200], [7, 2, 0, 255]] }, run: damage),
        FuzzTarget(
            name: "hyperloglog",
            seeds: { [[0x7f, 0xff], [0x60, 0xf3, 0x80, 0x5f, 0x0a]] },
            run: useHyperLogLog
        ),
    ]

    /// Most arguments come from here, because random bytes would rarely get past the syntax.
    private static let words = """
        {k}a {k}b {k}c 0 1 2 3 -1 -2 7 100 1.5 inf -inf (1 [m (m - + m n 9223372036854775807 -9223372036854775808 \
        NX XX GT LT CH INCR FIELDS LEFT RIGHT BEFORE AFTER MIN MAX COUNT RANK MAXLEN WITHSCORES WITHVALUES WITHSCORE \
        LIMIT REV BYSCORE BYLEX WEIGHTS AGGREGATE SUM MATCH * NOVALUES ALPHA DESC BY GET STORE {k}* {k}*->m # SET \
        FROMMEMBER FROMLONLAT BYRADIUS BYBOX km ANY STOREDIST WITHCOORD WITHDIST WITHHASH 180 85.05112878 \
        INCRBY OVERFLOW SAT FAIL i8 u63 i64 #1 BIT BYTE AND NOT LEN IDX hash list set zset string replace extend none in \
        stream STREAMS GROUP MKSTREAM ENTRIESREAD MINID NOACK IDLE FORCE JUSTID FULL ~ $ > 1-* state 1:1,1:0,1:5, 1:f,1:v, \
        EX PXAT PERSIST KEEPTTL FNX FXX IFEQ IFNE IFDEQ IFDNE keep at IDS KEEPREF DELREF ACKED NOSCORES
        """.split(separator: " ").map { Array($0.utf8) }

    private static let commandSeed: [UInt8] = CollectionCommand.allCases.indices.flatMap { index in
        [UInt8(index), 3, UInt8(index % 3), 4, 19]
    }

    /// Runs the input as commands of the form `u8 command · u8 count · arguments`.
    ///
    /// An argument byte below 200 selects one of `words`. A byte of 200 + n is followed by n literal bytes.
    private static func runCommands(_ bytes: UnsafeRawBufferPointer) {
        var input = FuzzInput(bytes)
        let keyspace = makeKeyspace()
        for _ in 0..<200 where !input.isAtEnd {
            let command = CollectionCommand.allCases[Int(input.byte()) % CollectionCommand.allCases.count]
            let arguments = (0..<input.byte() % 12).map { _ -> [UInt8] in
                let byte = input.byte()
                return byte < 200 ? words[Int(byte) % words.count] : (0..<byte - 200).map { _ in input.byte() }
            }
            guard command.accepts(argumentCount: arguments.count) else { continue }
            do {
                let shortcut = try keyspace.shortcut(command, arguments)
                defer {
                    require(
                        shortcut == nil || shortcut?.row == keyspace.keys[arguments[0]]?.bytes,
                        "\(command) differs"
                    )
                }
                try keyspace.run(command, arguments)
            } catch DecodingError.invalid(_, let what) {
                require(!what.hasPrefix("a collection"), "\(command) found \(what)")
            } catch {}
            keyspace.advance(milliseconds: 300)
        }
        do { try keyspace.verify() } catch { require(false, "\(error)") }
    }

    /// Corrupts stored rows, and checks that every kind of access still terminates.
    ///
    /// Every four input bytes describe one byte to overwrite. The accesses may fail.
    private static func damage(_ bytes: UnsafeRawBufferPointer) {
        var input = FuzzInput(bytes)
        let keyspace = makeKeyspace()
        let members = (0..<30).map { "m\($0)" }
        for (key, count) in [("small", 2), ("large", members.count)] {
            let some = members.prefix(count)
            consume(try? keyspace.run(.hset, words: ["h\(key)"] + some.flatMap { [$0, $0] }))
            consume(try? keyspace.run(.hpexpire, words: ["h\(key)", "5", "FIELDS", "1", "m1"]))
            consume(try? keyspace.run(.rpush, words: ["l\(key)"] + some))
            consume(try? keyspace.run(.sadd, words: ["s\(key)"] + some))
            consume(try? keyspace.run(.zadd, words: ["z\(key)"] + some.flatMap { ["1", $0] }))
            for id in 1...count { consume(try? keyspace.run(.xadd, words: ["x\(key)", "\(id)", "f", "v"])) }
            consume(try? keyspace.run(.xgroupCreate, words: ["x\(key)", "g", "0"]))
            consume(try? keyspace.run(.xclaim, words: ["x\(key)", "g", "c", "0", "1", "2", "9", "FORCE"]))
        }
        keyspace.advance(milliseconds: 10)
        let (keys, pages) = (
            keyspace.keys.keys.sorted { $0.lexicographicallyPrecedes($1) }, keyspace.pages.keys.sorted()
        )
        while !input.isAtEnd {
            let (row, offset, byte) = (Int(input.byte()) % (keys.count + pages.count), input.number(), input.byte())
            func overwrite(_ bytes: inout [UInt8]) { bytes[offset % bytes.count] = byte }
            if row < keys.count, var damaged = keyspace.keys[keys[row]] {
                overwrite(&damaged.bytes)
                keyspace.keys[keys[row]] = damaged
            } else {
                overwrite(&keyspace.pages[pages[row - keys.count], default: [0]])
            }
        }
        for key in keys.map({ String(decoding: $0, as: UTF8.self) }) {
            for (command, words) in accesses {
                let arguments = ([key] + words).map { Array($0.utf8) }
                consume(try? keyspace.shortcut(command, arguments))
                consume(try? keyspace.run(command, arguments))
            }
        }
    }

    /// Treats the input as the body of a sparse HyperLogLog.
    ///
    /// If PFCOUNT accepts the value, PFADD and PFMERGE must accept it too.
    private static func useHyperLogLog(_ bytes: UnsafeRawBufferPointer) {
        let keyspace = MemoryKeyspace()
        let header = Array("HYLL".utf8) + [1, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0x80]
        keyspace.keys[Array("{k}a".utf8)] = KeyRow(kind: .string, expiresAt: 0, bytes: header + bytes)
        let isValid = (try? keyspace.run(.pfcount, words: ["{k}a"])) != nil
        let added = try? keyspace.run(.pfadd, words: ["{k}a", "a", "b", "c"])
        let merged = try? keyspace.run(.pfmerge, words: ["{k}b", "{k}a"])
        require(isValid == (added != nil && merged != nil), "the commands disagree on whether the value is damaged")
    }

    private static let accesses: [(CollectionCommand, [String])] = [
        (.page, ["0", "0"]), (.size, []), (.hgetall, []), (.hrandfield, ["2"]), (.hset, ["m1", "v"]), (.purge, []),
        (.hdel, ["m2", "m3"]), (.lrange, ["0", "-1"]), (.lpush, ["e"]), (.lrem, ["0", "m7"]), (.ltrim, ["3", "9"]),
        (.rpop, ["3"]), (.srandmember, ["3"]), (.spop, ["9"]), (.sadd, ["n"]), (.zrevrank, ["m9"]),
        (.zrandmember, ["2"]), (.zrevrangebyscore, ["inf", "0"]), (.zadd, ["2", "m4"]),
        (.zremrangebylex, ["[m1", "(m5"]), (.zpopmax, ["20"]), (.xinfoStream, ["FULL"]), (.xpending, ["g"]),
        (.xadd, ["MAXLEN", "~", "20", "*", "f", "v"]), (.xautoclaim, ["g", "d", "0", "0"]), (.xack, ["g", "2"]),
        (.xrevrange, ["+", "2"]), (.xgroupDelConsumer, ["g", "d"]), (.xgroupDestroy, ["g"]),
        (.georadiusbymemberRO, ["m1", "100", "km", "WITHHASH", "WITHCOORD"]),
    ]

    private static func makeKeyspace() -> MemoryKeyspace {
        let keyspace = MemoryKeyspace(packedElementsMax: 3, hasTinyPages: true)
        keyspace.context.interruptionBytes = 400_000
        return keyspace
    }
}
