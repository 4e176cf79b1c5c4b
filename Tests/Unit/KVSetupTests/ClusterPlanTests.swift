import KVBase
import KVConfiguration
import Testing

@testable import KVSetup

/// Plans the cluster `shop` on hosts that are separated by spaces.
func plan(_ hosts: String, aliases: [String] = [], settings: [String] = []) throws -> ClusterPlan {
    let hosts = try hosts.split(separator: " ").map { try Host(String($0)) }
    return try ClusterPlan(name: "shop", hosts: hosts, aliases: aliases, settings: settings)
}

struct ClusterPlanTests {
    private func loaded(_ plan: ClusterPlan, _ id: Int, in folder: String = "/setup") throws -> NodeConfiguration {
        let text = try plan.configuration(of: plan.node("\(id)"), in: folder)
        return try ConfigurationLoader.load(.init(file: ("kvnode.yaml", Array(text.utf8)))).configuration
    }

    @Test func `a founder has TLS everywhere, requires logins and lists all founders`() throws {
        let node = try loaded(plan("kv1,zone=a fd00::2,zone=null 10.0.0.3,zone=c"), 2)
        #expect(
            [node.tls.isOnRESP, node.tls.isOnHTTP, node.tls.isOnGRPC, node.tls.isOnPeer] == [true, true, true, true]
        )
        #expect(node.authentication.isRequired && !node.isInsecure)
        #expect(node.authentication.bootstrapFile == "/etc/kv/administrator")
        #expect(node.cluster.nodes.map(\.peer.description) == ["kv1:7400", "[fd00::2]:7400", "10.0.0.3:7400"])
        #expect(node.resp.listen.description == "[::]:6400" && node.http.advertised.description == "[fd00::2]:8080")
        #expect(node.node.zone == "null" && node.node.dataDirectory == "/var/lib/kv" && node.cluster.join == nil)
    }

    @Test func `an added host joins the present nodes, and changes no other configuration`() throws {
        var plan = try plan("kv1 kv2 kv3")
        let before = try loaded(plan, 1)
        try plan.remove(plan.node("KV3."))
        #expect(try plan.add(Host("kv3")).folder == "kv3-4")
        let node = try loaded(plan, 4)
        #expect(node.cluster.joinAddresses == ["kv1:7400", "kv2:7400"] && node.authentication.bootstrapFile == nil)
        #expect(try loaded(plan, 1) == before)
        #expect(refusal { try plan.add(Host("kv5"), id: 3) }.contains("has been used"))
        #expect(refusal { try plan.add(Host("kv2")) }.contains("'kvctl host remove 2'"))
        #expect(plan.nodes.map(\.id) == [1, 2, 4])
    }

    @Test func `a further node on a machine gets its own service and paths`() throws {
        let plan = try plan("kv1 kv1:6401 password")
        #expect(plan.nodes.map(\.folder) == ["node-1", "node-2", "password-3"])
        #expect(plan.nodes.map { plan.paths(of: $0, in: "/setup").service } == ["kvnode", "kvnode@2", "kvnode"])
        #expect(try loaded(plan, 2).tls.key == "/etc/kv-2/node.key")
        #expect(refusal { try plan.node("kv1") }.contains("has several nodes"))
    }

    @Test func `loopback nodes run from their folders, whatever the path contains`() throws {
        let node = try loaded(plan("127.0.0.1:6401 localhost:6402"), 2, in: "/a \"b\": #c\\\té")
        #expect(node.node.dataDirectory == "/a \"b\": #c\\\té/node-2/data")
    }

    @Test func `the etcd listener is off unless it is asked for, and then uses TLS`() throws {
        let hosts = try ["kv1", "kv1:6402"].map { try Host($0, servesEtcd: true) } + [Host("kv2,etcd=2379")]
        let serving = try ClusterPlan(decoding: ClusterPlan(name: "shop", hosts: hosts).encoded())
        let nodes = try (1...3).map { try loaded(serving, $0) }
        #expect(nodes.map(\.etcd.address.listener?.advertised.description) == ["kv1:2379", "kv1:2381", "kv2:2379"])
        #expect(serving.servesEtcd && nodes[0].tls.isOnEtcd)
        #expect(try loaded(plan("kv1:3000"), 1).etcd.address.listen == nil)
        #expect(refusal { try Host("kv1:3000", servesEtcd: true) }.contains(",etcd=PORT"))
        #expect(refusal { try plan("kv1,etcd=8080") }.contains("the etcd port of node 1"))
    }

    @Test func `a new cluster requires forward secrecy, unless that is turned off`() throws {
        #expect(try loaded(plan("kv1"), 1).tls.requiresForwardSecrecy)
        #expect(try !loaded(plan("kv1", settings: ["tls.require_forward_secrecy=false"]), 1).tls.requiresForwardSecrecy)
    }

    @Test func `more settings reach every node`() throws {
        let node = try loaded(plan("kv1", settings: ["cluster.shards=64", "log.retain.entries=5000"]), 1)
        #expect(node.cluster.shards == 64 && node.cluster.name == "shop")
    }

    @Test(arguments: [
        ("auth.required=false", "not allowed"), ("insecure=true", "not allowed"), ("cluster.shard=4", "cluster.shards"),
        ("cluster.shards=0", "out of range"), ("tls", "has no value"), ("=1", "would refuse"),
        ("tls=1", "would refuse"),
    ]) func `a wrong setting is refused`(_ setting: String, _ cause: String) {
        #expect(refusal { try plan("kv1", settings: [setting]).check(in: "/setup") }.contains(cause))
    }

    @Test(arguments: [
        ("", "no host"), ("kv1 KV1.", "list each host once"), ("kv1 kv1:6420", "sentinel port of node 1"),
        ("localhost 127.0.0.1", "list each host once"), ("kv1 127.0.0.1", "cannot reach"),
        ("kv-node-2 kv-node-1", "certificate of node 2"),
    ]) func `hosts that cannot form a cluster are refused`(_ hosts: String, _ cause: String) {
        #expect(refusal { try plan(hosts) }.contains(cause))
    }

    @Test(
        arguments: [
            ("a b c", nil), ("a a b c", nil), ("a a b b c", nil), ("a a a b b c", nil), ("a", "one node"),
            ("a b", "two nodes"), ("a a a", "zone a;"), ("a a b", "zone a;"), ("a a b b", "zone a or b;"),
            ("a a a b c", "zone a;"), ("- - -", "for any host"), ("a b -", "for h2,"),
        ] as [(String, String?)]
    ) func `a layout that one failure stops gets a warning`(_ zones: String, _ part: String?) throws {
        let hosts = zones.split(separator: " ").enumerated().map { "h\($0)" + ($1 == "-" ? "" : ",zone=\($1)") }
        let warnings = try plan(hosts.joined(separator: " ")).warnings
        #expect(warnings.map { $0.contains(part ?? "") } == (part == nil ? [] : [true]), "\(warnings)")
    }

    @Test func `nodes that share a machine get a warning`() throws {
        #expect(try plan("h1,zone=a h1:6401,zone=b h2,zone=c").warnings[0].contains("machine h1 fails"))
        #expect(try plan("h1,zone=a h1:6401,zone=b h2,zone=b h3,zone=c").warnings[0].contains("the same zone"))
        #expect(try plan("h1,zone=a h1:6401,zone=a h2,zone=b h3,zone=c").warnings == [])
    }

    @Test func `aliases belong to all nodes or to one`() throws {
        var plan = try plan("kv1,alias=10.0.0.1 kv2", aliases: ["LB.example.net", "old"])
        try plan.changeAliases(adding: ["*.example.net"], removing: [], of: [plan.node("2")])
        try plan.changeAliases(adding: [], removing: ["old"], of: [])
        let local = " localhost 127.0.0.1 ::1"
        #expect(
            plan.nodes.map { plan.names(of: $0).joined(separator: " ") }
                == [
                    "kv1 10.0.0.1 lb.example.net kv-node-1" + local,
                    "kv2 *.example.net lb.example.net kv-node-2" + local,
                ]
        )
        #expect(refusal { try plan.changeAliases(adding: [], removing: ["kv1"], of: []) }.contains("not an alias"))
    }

    @Test func `the first format of the plan loads, and nothing else does`() throws {
        let text = """
            {"aliases":[],"days":365,"format":1,"name":"shop","runsInPlace":false,"settings":{},"everyNode":[
            {"folder":"kv1","host":{"address":"kv1","aliases":[],"ports":{"http":443},"zone":"a"},"id":1,
            "isFounder":true,"isInstance":false,"isRemoved":false}]}
            """
        let expected = try plan("kv1,zone=a,http=443")
        #expect(try ClusterPlan(decoding: Array(text.utf8)) == expected)
        #expect(try ClusterPlan(decoding: expected.encoded()) == expected)
        for (old, new, cause) in [
            (#""format":1"#, #""format":2"#, "format 2"), (#""folder":"kv1""#, #""folder":"../x""#, "cannot name"),
            ("]}", "", "damaged"),
        ] {
            #expect(refusal { try ClusterPlan(decoding: Array(text.replacing(old, with: new).utf8)) }.contains(cause))
        }
    }
}
