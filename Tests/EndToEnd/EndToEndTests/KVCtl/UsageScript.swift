/// The pages of `what kvctl prints` for hot keys and big keys.
enum UsageScript {
    private static func load(_ reads: Int, _ writes: Int) -> String {
        #""load":{"perSecond":\#(reads + writes),"readsPerSecond":\#(reads),"writesPerSecond":\#(writes),"#
            + #""share":\#(Double(reads + writes) / 16_000),"samples":\#((reads + writes) * 10 / 64)}"#
    }

    private static let hot = [
        #"{"windowMs":10000,"samplingInterval":64,\#(load(12_000, 4_000)),"#,
        #""keys":[{"key":"Y2FydDo3","keyUtf8":"cart:7","keyLength":6,"database":0,"slot":1305,"shard":"1",\#(load(7_000, 1_000))},"#,
        #"{"key":"/xsA","keyLength":300,"database":2,"slot":9,"shard":"0",\#(load(0, 1_000))}],"#,
        #""slots":[{"slot":1305,"shard":"1","key":"Y2FydDo3","keyUtf8":"cart:7",\#(load(7_000, 1_000))},"#,
        #"{"slot":40,"shard":"0","key":"e3F9MQ==","keyUtf8":"{q}1",\#(load(0, 2_000))}],"#,
        #""shards":[{"shard":"1","group":"1","leader":"1",\#(load(9_000, 1_000))}],"#,
        #""clients":[{"transport":"resp","address":"10.0.0.5:*","name":"shop","user":"app",\#(load(7_000, 1_000))}],"#,
        #""missingNodes":[{"node":"3","reason":"node 3 is not connected; try again"}]}"#,
    ]

    private static let big = [
        #"{"scan":"1-1-1","isFinished":true,"shardCount":2,"finishedShards":2,"keyCount":1200,"bytes":50000000,"#,
        #""keys":[{"key":"dXNlcjox","keyUtf8":"user:1","database":0,"type":"zset","bytes":40000000,"elements":900000},"#,
        #"{"key":"/xsA","database":2,"type":"string","bytes":4000000}],"#,
        #""prefixes":[{"prefix":"dXNlcjo=","prefixUtf8":"user:","database":0,"keyCount":1199,"bytes":46000000},"#,
        #"{"prefix":"","prefixUtf8":"","database":2,"keyCount":1,"bytes":4000000}],"#,
        #""prefixesAreLowerBounds":true,"missingShards":[]}"#,
    ]

    static let pages = [
        "GET /admin/v1/hot": FakeNode.Page(200, hot.joined()), "GET /admin/v1/big": FakeNode.Page(200, big.joined()),
    ]
}
