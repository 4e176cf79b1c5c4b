/// A limit, with a command that just fits it and one that just exceeds it; all their keys have the tag `{a}`.
struct LimitEdge: Sendable {
    let name: String
    /// A part of the error above the limit.
    let refusal: String
    var preparation: [[String]] = []
    /// The paths on which the command is allowed, and the limit applies.
    var paths = Set(LimitPath.allCases)
    /// Makes the command; `excess` is 0 at the limit, and 1 above it.
    let command: @Sendable (_ excess: Int) -> [String]

    private static let valueBytes = 512 << 10
    /// SETBIT and APPEND may reach this length, however low `limits.value_bytes` is.
    private static let grownBytes = 16 << 20
    static let settings = [
        "limits.key_bytes=100B", "limits.value_bytes=512KiB", "limits.atomic_bytes=16MiB",
        "limits.script_steps=1000000",
        "limits.atomic_read_bytes=512MiB", "limits.script_time=60s", "request.timeout=60s",
    ]

    private static func text(_ count: Int) -> String { String(repeating: "x", count: count) }
    private static let notAloneInSession = Set(LimitPath.allCases).subtracting([.session])
    private static let ofScripts: Set<LimitPath> = [.lone, .transaction, .transactionAcross]

    /// The limits that a few commands can reach with little data.
    static let light: [LimitEdge] = [
        LimitEdge(name: "key", refusal: "limits.key_bytes") { ["SET", "{a}" + text(97 + $0), "v"] },
        LimitEdge(name: "key of a collection", refusal: "limits.key_bytes") { ["SADD", "{a}" + text(97 + $0), "v"] },
        LimitEdge(name: "string", refusal: "limit") { ["SET", "{a}k", text(valueBytes + $0)] },
        LimitEdge(name: "element", refusal: "limit") { ["RPUSH", "{a}k", text(valueBytes + $0)] },
        LimitEdge(name: "message", refusal: "limit", paths: notAloneInSession) {
            ["PUBLISH", "news", text(valueBytes + $0)]
        },
        LimitEdge(name: "channel", refusal: "channel's name", paths: notAloneInSession) {
            ["PUBLISH", text(116 + $0), "v"]
        },
        LimitEdge(name: "offset", refusal: "limits.value_bytes") {
            ["SETRANGE", "{a}k", "\(valueBytes - 1 + $0)", "v"]
        },
        LimitEdge(name: "bitmap", refusal: "limits.value_bytes") {
            ["SETBIT", "{a}k", "\(8 * grownBytes - 1 + $0)", "1"]
        },
        LimitEdge(
            name: "growing string",
            refusal: "limits.value_bytes",
            preparation: [["SETBIT", "{a}k", "\(8 * grownBytes - 9)", "1"]]
        ) { ["APPEND", "{a}k", text(1 + $0)] },
        LimitEdge(name: "decimal amount", refusal: "10^21") { ["INCRBYFLOAT", "{a}k", "\(9 + $0)e20"] },
        LimitEdge(name: "decimal sum", refusal: "overflow", preparation: [["SET", "{a}k", "8e20"]]) {
            ["INCRBYFLOAT", "{a}k", "\(1 + $0)e20"]
        },
        LimitEdge(name: "stored decimal", refusal: "float", preparation: [["MSET", "{a}0", "9e20", "{a}1", "1e21"]]) {
            ["INCRBYFLOAT", "{a}\($0)", "1"]
        },
        LimitEdge(name: "decimal amount for a field", refusal: "float") {
            ["HINCRBYFLOAT", "{a}k", "f", "\(9 + $0)e20"]
        },
        LimitEdge(name: "decimal sum in a field", refusal: "overflow", preparation: [["HSET", "{a}k", "f", "8e20"]]) {
            ["HINCRBYFLOAT", "{a}k", "f", "\(1 + $0)e20"]
        },
        LimitEdge(
            name: "decimal in a field",
            refusal: "float",
            preparation: [["HSET", "{a}k", "0", "9e20", "1", "1e21"]]
        ) {
            ["HINCRBYFLOAT", "{a}k", "\($0)", "1"]
        },
        LimitEdge(
            name: "keys of a blocking pop",
            refusal: "at most 1024 keys",
            preparation: [["RPUSH", "{a}k", "v"]],
            paths: notAloneInSession
        ) { ["BLPOP", "{a}k"] + (1..<1_024 + $0).map { "{a}\($0)" } + ["1"] },
        LimitEdge(name: "source of a script", refusal: "the script is over", paths: ofScripts) {
            ["EVAL", "--" + text((256 << 10) - 2 + $0), "1", "{a}k"]
        },
        LimitEdge(name: "steps of a script", refusal: "limits.script_steps", paths: ofScripts) {
            ["EVAL", "pcall(function() for i = 1, \(900_000 + 200_000 * $0) do end end)", "1", "{a}k"]
        },
    ]

    /// The limits that take megabytes or many keys to reach.
    static let heavy: [LimitEdge] = [
        LimitEdge(
            name: "reply",
            refusal: "limits.atomic_bytes",
            preparation: Array(repeating: ["RPUSH", "{a}k", text(500_000)], count: 34)
        ) { ["LPOP", "{a}k", "\(33 + $0)"] },
        LimitEdge(name: "entry of a stream", refusal: "over") {
            ["XADD", "{a}k", "*"] + (0..<33 + $0).flatMap { ["f\($0)", text(500_000)] }
        },
        LimitEdge(name: "result of a script", refusal: "limits.atomic_bytes", paths: ofScripts) {
            ["EVAL", "return string.rep(string.rep('x', 500000), \(33 + $0))", "1", "{a}k"]
        },
        LimitEdge(name: "keys of a script", refusal: "at most 65536 keys", paths: ofScripts) {
            ["EVAL", "return 1", "\(65_536 + $0)"] + Array(repeating: "{a}k", count: 65_536 + $0)
        },
    ]
}
