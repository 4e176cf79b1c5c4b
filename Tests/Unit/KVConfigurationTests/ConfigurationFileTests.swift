import Foundation
import KVBase
import KVConfiguration
import Testing

struct ConfigurationFileTests {
    @Test func `each optional setting has its own example`() {
        let text = ConfigurationWriter.reference
        #expect(text.contains(#"# notify_keyspace_events: "Ex""#))
        #expect(text.firstMatch(of: #/\n +# \w+:\n(?! +# +- )/#) == nil)
    }

    @Test func `the reference file loads to the defaults`() throws {
        let reference = try load(bytes: packageFile("config/kvnode.yaml")).get()
        #expect(try reference.configuration == load(least).get().configuration)
    }

    @Test func `the single node's file loads`() throws {
        let configuration = try load(bytes: packageFile("config/single.yaml")).get().configuration
        #expect(configuration.node.dataDirectory == "data/single")
        #expect(configuration.resp.listen == HostPort(host: "127.0.0.1", port: 6400))
        #expect(configuration.cluster.nodes == [Member(id: NodeID(1), peer: HostPort(host: "127.0.0.1", port: 7400))])
    }

    @Test(arguments: 1...3) func `the cluster's files load and agree`(node: Int) throws {
        let configuration = try load(bytes: packageFile("config/cluster/n\(node).yaml")).get().configuration
        #expect(configuration.node.id == NodeID(UInt64(node)))
        #expect(configuration.node.dataDirectory == "data/n\(node)")
        #expect(configuration.resp.advertised == HostPort(host: "127.0.0.1", port: 6400 + node))
        #expect(configuration.http.advertised == HostPort(host: "127.0.0.1", port: 8080 + node))
        #expect(configuration.peer.advertised == HostPort(host: "127.0.0.1", port: 7400 + node))
        let peers = (1...3).map { Member(id: NodeID(UInt64($0)), peer: HostPort(host: "127.0.0.1", port: 7400 + $0)) }
        #expect(configuration.cluster.nodes == peers)
    }

    @Test func `the files for hosts load, and that for three is closed`() throws {
        let single = try load(bytes: packageFile("deploy/systemd/kvnode.yaml")).get().configuration
        let first = try load(bytes: packageFile("deploy/systemd/cluster.yaml")).get().configuration
        #expect(first.node.dataDirectory == single.node.dataDirectory)
        #expect(first.authentication.isRequired && !first.isInsecure)
        #expect(first.cluster.nodes.map(\.peer.host) == (1...3).map { "kv\($0).example.net" })
        #expect(first.peer.advertised == first.cluster.nodes[0].peer)
    }

    @Test func `a node that joins need not be among the first nodes, and knows itself alone then`() throws {
        let text =
            "node: {id: 4, data_dir: data}\ncluster: {nodes: [{id: 1, peer: \"kv1:7400\"}]}\npeer: {listen: \"127.0.0.1:7404\"}\n"
        #expect(problems(text).first?.contains("node 4 is not in cluster.nodes") == true)
        let sources = ConfigurationLoader.Sources(file: ("f.yaml", Array(text.utf8)), isLatecomer: true)
        let nodes = try ConfigurationLoader.load(sources).configuration.cluster.nodes
        #expect(nodes == [Member(id: NodeID(4), peer: HostPort(host: "127.0.0.1", port: 7404))])
    }

    @Test func `defaults are those of the documentation`() throws {
        let configuration = try load(least).get().configuration
        #expect(configuration.raft.heartbeat == .milliseconds(50))
        #expect(configuration.raft.electionTimeout == .milliseconds(250))
        #expect(configuration.raft.batchBytesMax == 1 << 20)
        #expect(configuration.log.segmentBytes == 64 << 20)
        #expect(configuration.log.directory == nil)
        #expect(configuration.limits.keyBytes == Limits.keyBytesDefault)
        #expect(configuration.limits.valueBytes == nil)
        #expect(configuration.cluster.shards == Limits.shardCountDefault)
        #expect(configuration.storage.compression == .zstd)
        #expect(configuration.isInsecure == false)
    }

    @Test func `a flag beats the environment beats the file beats the default`() throws {
        let file = least + "raft:\n  heartbeat: 20ms\n  election_timeout: 300ms\n  inflight_messages: 7\n"
        let loaded = try load(
            file,
            environment: ["KVNODE_RAFT_ELECTION_TIMEOUT": "400ms", "KVNODE_RAFT_INFLIGHT_MESSAGES": "8", "HOME": "/"],
            flags: ["raft.inflight_messages=9"]
        ).get()
        #expect(loaded.configuration.raft.heartbeat == .milliseconds(20))
        #expect(loaded.configuration.raft.electionTimeout == .milliseconds(400))
        #expect(loaded.configuration.raft.inflightMessages == 9)
        #expect(loaded.origin(of: "raft.heartbeat") == .file("f.yaml", SourcePosition(line: 3, column: 14)))
        #expect(loaded.origin(of: "raft.election_timeout") == .environment("KVNODE_RAFT_ELECTION_TIMEOUT"))
        #expect(loaded.origin(of: "raft.inflight_messages") == .flag("raft.inflight_messages"))
        #expect(loaded.origin(of: "raft.batch_bytes_max") == .byDefault)
    }

    @Test func `the listing shows every origin and loads again to the same`() throws {
        let loaded = try load(
            least
                + "cluster: {nodes: [{id: 1, peer: \"[::1]:7401\"}], name: 'a \"b\" \\'}\npeer: {listen: \"[::1]:7401\"}\n",
            environment: ["KVNODE_LOG_RETAIN_BYTES": "1GiB"]
        ).get()
        let listing = ConfigurationWriter.listing(loaded)
        #expect(listing.contains("retain:\n    bytes: 1GiB  # environment KVNODE_LOG_RETAIN_BYTES\n"))
        #expect(listing.contains("  id: 1  # f.yaml:1:12\n"))
        #expect(listing.contains("  heartbeat: 50ms  # default\n"))
        #expect(try load(listing).get().configuration == loaded.configuration)
    }

    @Test func `the nodes of a cluster may come from the environment`() throws {
        let loaded = try load(
            least,
            environment: ["KVNODE_CLUSTER_NODES": "1=a.example:1,2=[::1]:2", "KVNODE_PEER_ADVERTISE": "a.example:1"]
        ).get()
        #expect(
            loaded.configuration.cluster.nodes == [
                Member(id: NodeID(1), peer: HostPort(host: "a.example", port: 1)),
                Member(id: NodeID(2), peer: HostPort(host: "::1", port: 2)),
            ]
        )
    }

    @Test func `a dot at the end of a host name is kept, and makes no other host`() throws {
        let text = "cluster: {nodes: [{id: 1, peer: \"kv1.example.net.:7400\"}]}\ninsecure: true\n"
        let loaded = try load(
            least + text,
            environment: ["KVNODE_PEER_ADVERTISE": "kv1.example.net:7400"],
            flags: ["peer.listen=0.0.0.0:7400"]
        ).get()
        #expect(loaded.configuration.cluster.nodes[0].peer.description == "kv1.example.net.:7400")
        #expect(HostPort(host: "localhost.", port: 1).isLoopback)
        #expect(Set([HostPort(host: "kv1.", port: 1), HostPort(host: "kv1", port: 1)]).count == 1)
    }

    @Test func `a node alone may advertise another address than it has in cluster.nodes`() throws {
        let file = least + "cluster: {nodes: [{id: 1, peer: \"127.0.0.1:7400\"}]}\n"
        let configuration = try load(file, flags: ["peer.advertise=kv1.example.net.:7400"]).get().configuration
        #expect(configuration.peer.advertised.description == "kv1.example.net.:7400")
        #expect(configuration.cluster.nodes[0].peer == HostPort(host: "127.0.0.1", port: 7400))
    }

    @Test func `without a file the environment is enough`() throws {
        let sources = ConfigurationLoader.Sources(environment: ["KVNODE_NODE_ID": "3", "KVNODE_NODE_DATA_DIR": "d"])
        #expect(try ConfigurationLoader.load(sources).configuration.node.id == NodeID(3))
    }
}
