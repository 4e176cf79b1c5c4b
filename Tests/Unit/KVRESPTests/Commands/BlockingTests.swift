import Testing

// The fake service never waits, so these tests cover arguments and replies. The waiting is tested in KVNodeTests and
// end to end.

@Suite struct `blocking commands in the protocol server` {
    private func run(_ lines: [String], isRedirecting: Bool = false) throws -> String {
        let harness = try RESPHarness { $0.role = isRedirecting ? .cluster : .standalone }
        for line in ["RPUSH list x y", "ZADD zset 1.5 m", "SET text t"] { _ = try harness.send(encode(line: line)) }
        return try lines.map { try harness.send(encode(line: $0)) }.last?.split(separator: "\r\n").joined(
            separator: " "
        ) ?? ""
    }

    @Test(arguments: [
        ("BLPOP none list 0", "*2 $4 list $1 x"), ("BRPOP list 0.1", "*2 $4 list $1 y"),
        ("BLMPOP 0 2 none list RIGHT COUNT 5", "*2 $4 list *2 $1 y $1 x"), ("BLMOVE list other LEFT RIGHT 0", "$1 x"),
        ("BRPOPLPUSH list other 0", "$1 y"), ("BZPOPMIN none zset 0", "*3 $4 zset $1 m $3 1.5"),
        ("BZMPOP 0 1 zset MAX", "*2 $4 zset *1 *2 $1 m $3 1.5"), ("BLPOP none 1", "*-1"),
        ("BLPOP text 0", "-WRONGTYPE Operation against a key holding the wrong kind of value"),
        ("BLPOP list -1", "-ERR timeout is negative"), ("BLPOP list x", "-ERR timeout is not a float or out of range"),
        ("BLPOP list 1e300", "-ERR timeout is out of range"),
        ("BLMPOP 0 0 list LEFT", "-ERR numkeys should be greater than 0"),
        ("BLMPOP 0 2 list LEFT", "-ERR syntax error"),
        ("BZMPOP 0 1 zset MIN COUNT 0", "-ERR count should be greater than 0"),
    ])
    func `the reply is the same inside a transaction`(line: String, reply: String) throws {
        #expect(try run([line]) == reply)
        #expect(try run(["MULTI", line, "EXEC"]) == "*1 \(reply)")
    }

    @Test func `a reply names the key as its database knows it`() throws {
        #expect(try run(["SELECT 3", "RPUSH list z", "BLMPOP 0 2 none list LEFT"]) == "*2 $4 list *1 $1 z")
    }

    @Test func `the cluster listener refuses keys of several slots, and any listener too many keys`() throws {
        #expect(try run(["BLPOP a b 0"], isRedirecting: true).hasPrefix("-CROSSSLOT"))
        #expect(try run(["BLPOP " + String(repeating: "k ", count: 1_025) + "0"]).contains("at most 1024 keys"))
    }

    @Test func `a client that sends too much behind its blocking command is unblocked`() throws {
        let harness = try RESPHarness { $0.queuedBytesMax = 100 }
        harness.service.hold()
        _ = try harness.send(["SET a 1", "BLPOP list 0", "PING"].flatMap { encode(line: $0) })
        _ = try harness.send(encode(line: "ECHO " + String(repeating: "x", count: 100)))
        harness.service.release()
        #expect(try harness.received().hasPrefix("+OK\r\n-UNBLOCKED too many commands"))
    }

    @Test func `every wait with too much behind it ends, so that the input stops growing`() throws {
        let (harness, read) = (try RESPHarness { $0.queuedBytesMax = 100 }, "XREAD BLOCK 0 STREAMS s 0")
        harness.service.hold()
        _ = try harness.send([read, read, "PING"].flatMap { encode(line: $0) })
        var replies = try harness.send(encode(line: "ECHO " + String(repeating: "x", count: 100)))
        harness.service.release(keepHolding: true)
        replies += try harness.received()
        harness.service.release()
        replies += try harness.received()
        #expect(replies.split(separator: "\r\n").filter { $0.hasPrefix("-UNBLOCKED too many") }.count == 2)
    }

    @Test func `a client is read again once it blocks behind an earlier command, so that its close is noticed`() throws
    {
        let harness = try RESPHarness()
        let stream = try harness.channel.fakeStream()
        harness.service.hold()
        _ = try harness.send(["SET a 1", "XREAD BLOCK 0 STREAMS s $", "PING"].flatMap { encode(line: $0) })
        #expect(!stream.isReading)
        harness.service.release(keepHolding: true)
        #expect(try harness.received() == "+OK\r\n")
        #expect(stream.isReading)
        harness.service.release()
    }

    @Test func `a client that has closed its side pops nothing`() throws {
        let harness = try RESPHarness()
        harness.service.hold()
        _ = try harness.send(["RPUSH q a", "BLPOP q 0"].flatMap { encode(line: $0) })
        try harness.channel.fakeStream().endInput()
        harness.service.release()
        #expect(try harness.received().hasPrefix(":1\r\n-UNBLOCKED"))
        #expect(try WordClient(harness).ask("LRANGE q 0 -1") == "*1 a")
    }

    @Test func `a client that has closed its side takes no entry of a consumer group`() throws {
        let (harness, read) = (try RESPHarness(), "XREADGROUP GROUP g c BLOCK 0 NOACK STREAMS s >")
        _ = try harness.pipeline("XADD s 1-1 f v")
        harness.service.hold()
        _ = try harness.send(["XGROUP CREATE s g 0", read].flatMap { encode(line: $0) })
        try harness.channel.fakeStream().endInput()
        harness.service.release()
        #expect(try harness.received().hasPrefix("+OK\r\n-UNBLOCKED"))
        #expect(try WordClient(harness).ask(read).contains("1-1"))
    }

    @Test func `an element returns to its list if the client's close is still unread`() throws {
        let harness = try RESPHarness()
        let producer = try WordClient(harness, "RPUSH q a")
        try harness.channel.fakeStream().hasEndArrived = true
        #expect(try harness.send(encode(line: "BLPOP q 0")).hasPrefix("-UNBLOCKED"))
        #expect(try producer.ask("LRANGE q 0 -1") == "*1 a")
    }

    @Test func `a wait that ends at that limit stops the later writes to its keys`() throws {
        let harness = try RESPHarness { $0.queuedBytesMax = 100 }
        harness.service.hold()
        _ = try harness.send(["SET a 1", "BLPOP list 0", "DEL list", "DEL a"].flatMap { encode(line: $0) })
        _ = try harness.send(encode(line: "ECHO " + String(repeating: "x", count: 100)))
        harness.service.release()
        let replies = try harness.received().split(separator: "\r\n")
        #expect(replies[2].contains("the write was not run") && replies[3] == ":1")
    }

    @Test func `a command over several slots starts after earlier commands, and later ones wait for it`() throws {
        let harness = try RESPHarness()
        harness.service.hold()
        _ = try harness.send(["SET a 1", "RENAME a b", "SET a 2"].flatMap { encode(line: $0) })
        var replies = ""
        for count in 1...3 {
            #expect(harness.service.counts.requests == count)
            harness.service.release(keepHolding: true)
            replies += try harness.received()
        }
        #expect(replies == "+OK\r\n+OK\r\n+OK\r\n")
    }
}
