/// The change stream commands in Tests/Fixtures/kvctl.txt, and the fake nodes' replies to them.
enum ChangesScript {
    static let commands: [(String, String)] = [
        "changes status", "changes status -o json", "changes keep --time 90m --bytes 1GiB", "changes keep --bytes 1GB",
        "changes off", "watch user: --count 5", "watch user: --count 2", "watch --count 5 -o json",
        "watch --count 1 -o yaml", "watch --http-endpoints DOWN --timeout 1s",
        "import --from kv://DOWN --give-up-after 1s --resume",
    ].map { ($0, "") }

    private static let status = FakeNode.Page(
        200,
        #"{"enabled":true,"retention":{"milliseconds":5400000,"bytes":1073741824},"keptBytes":40960,"#
            + #""oldestTime":1700000000000,"oldest":"AQOLD","newest":"AQNEW","watches":2}"#
    )

    private static let events = [
        #""kind":"set","key":"dXNlcjox","type":"string","superseded":true,"revision":"1""#,
        #""kind":"set","key":"dXNlcjox","type":"string","value":"QWRh","expiresAt":1900000000000,"revision":"2""#,
        #""kind":"set","key":"dXNlcjoy","type":"hash","database":3,"revision":"3""#,
        #""kind":"expired","key":"dXNlcjoz","type":null,"revision":"4""#,
        #""kind":"flush","key":"","type":null,"slots":[0,1023],"revision":"5""#,
    ].map { #"{\#($0),"shard":0,"time":1700000000000}"# }

    static let pages = [
        "GET /admin/v1/changes": status, "PUT /admin/v1/changes": status,
        "DELETE /admin/v1/changes": FakeNode.Page(
            200,
            #"{"enabled":false,"retention":null,"keptBytes":0,"watches":0}"#
        ),
        "GET /v1/changes/page": FakeNode.Page(
            200,
            #"{"events":[\#(events.joined(separator: ","))],"position":"AQNEW","hasMore":false}"#
        ),
    ]
}
