/// The placement commands of Tests/Fixtures/kvctl.txt, and the answers of a cluster that is repairing a dead node.
enum PlacementScript {
    static let commands = [
        "placement status", "placement status -o json", "placement status --http-endpoints DOWN --timeout 1s --wait",
        "placement plan", "placement pause", "placement resume", "placement on --replicas 5",
        "placement on --replicas 4",
        "placement divide", "locate foo bar {foo}:x", "locate foo -o yaml", "group move 1 --from 1 --to 2",
        "group move 1 --from 1 --to 9", "group pin 1", "group pin one", "group unpin 1", "group add --like 1",
        "group remove 3 --wait", "member drain 1 --dry-run", "member drain 1 --cancel",
        "group recover 2", "group recover 2 --dry-run", "group recover 2 --accept-data-loss",
        "zone list", "zone standby dr", "zone standby a,b", "zone prefer a --wait", "zone prefer",
        "zone switch dr --dry-run",
        "cluster recover", "cluster recover --dry-run -o json", "cluster recover --accept-data-loss --plan 0",
        "cluster resume",
    ].map { ($0, "") }

    static var pages: [String: FakeNode.Page] {
        let plan = """
            {"changed":true,"group":"3","steps":[\(step)],"bytes":\(groupBytes),"lossesSurvivedBefore":0,
            "lossesSurvivedAfter":1,"notes":[],"result":\(placement(isRepaired: true))}
            """
        return [
            "GET /admin/v1/placement": FakeNode.Page(200, placement(isRepaired: false)),
            "GET /admin/v1/placement/plan": FakeNode.Page(200, plan),
            "POST /admin/v1/placement": FakeNode.Page(202, plan),
            "POST /admin/v1/groups/recovery": FakeNode.Page(202, recovery),
            "GET /admin/v1/recovery": FakeNode.Page(200, clusterRecovery),
            "POST /admin/v1/recovery/resumption": FakeNode.Page(200, #"{"changed":true}"#),
            "GET /admin/v1/zones": FakeNode.Page(200, zones),
            "POST /admin/v1/zones/standby": FakeNode.Page(202, plan),
            "POST /admin/v1/zones/preference": FakeNode.Page(202, plan),
            "POST /admin/v1/zones/switch": FakeNode.Page(202, plan),
        ]
    }

    private static let zones = """
        {"driver":"1","zones":[
        {"name":"a","role":"preferred","nodes":["1","2","3"],"unreachable":[],"voters":9,"leaders":3,"standbyReplicas":0},
        {"name":"dr","role":"standby","nodes":["4"],"unreachable":["4"],"voters":0,"leaders":0,"standbyReplicas":3}],
        "remaining":[{"goal":"standby","blocked":true,"text":"no standby replica has caught up: groups 0, 1, 2"}],
        "steps":[],"waiting":[{"goal":"standby","blocked":true,"text":"no node of the standby answers"}]}
        """

    private static let clusterRecovery = """
        {"stage":"preview","detail":"the survivors restart as a new cluster","cluster":"c1","plan":"5f0c91ae",
        "startsNewCluster":true,"groups":[{"id":"0","survivor":"1","lastIndex":9,"losesNothing":true},
        {"id":"1","survivor":"1","lastIndex":70,"lastTimeMs":1700000000000}],"withoutMajority":["1"],
        "survivors":["1","2"],"lostNodes":["7","8"],"lostZones":["b"],"warnings":["The old backups end here."]}
        """

    private static let recovery = """
        {"accepted":true,"survivor":"2","lastIndex":120,"lastTimeMs":1700000000000,"discarded":["3","4"],"shards":["1"]}
        """
    private static let groupBytes = 600 << 20
    private static let step = """
        {"kind":"move","goal":"replicas","group":"2","from":"4","to":"1","bytes":\(groupBytes),"arrivedBytes":\(150 << 20),
        "text":"move group 2 from node 4 to node 1, because node 4 is unreachable"}
        """

    private static func placement(isRepaired: Bool) -> String {
        let nodes = zip(1..., isRepaired ? [2, 2, 2, 0] : [1, 2, 2, 1]).map { id, groups in
            """
            {"id":"\(id)","zone":"\(["c", "a", "b"][id % 3])","reachable":\(id != 4),"draining":false,"bytes":\(groups * groupBytes),
            "usedBytes":\(groups * groupBytes),"capacityBytes":\(4 * groupBytes),"replicas":\(groups),"leaders":\(id < 3 ? 1 : 0)}
            """
        }
        let wait = #"{"goal":"bytes","blocked":false,"text":"balancing waits for the repair"}"#
        return """
            {"enabled":true,"paused":false,"atRest":\(isRepaired),"replicas":3,"driver":"1","controllers":["1","2","3"],
            "nodes":[\(nodes.joined(separator: ","))],"groups":[
            {"id":"1","leader":"1","nodes":["1","2","3"],"shards":["0"],"bytes":\(groupBytes),"pinned":true},
            {"id":"2","leader":"2","nodes":["2","3","4"],"shards":["1"],"bytes":\(groupBytes),"pinned":false}],
            "goals":[{"goal":"replicas","met":false,"text":"1 of 2 groups have 3 live replicas"},
            {"goal":"zones","met":true,"text":"every group is in 3 zones"}],
            "steps":[\(isRepaired ? "" : step)],"waiting":[\(isRepaired ? "" : wait)]}
            """
    }
}
