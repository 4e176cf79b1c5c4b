import Testing

@testable import KVConfiguration

struct SchemaTests {
    @Test func `every field of the configuration is set by one setting, and every setting sets one field`() {
        #expect(leafCount(NodeConfiguration()) == Schema.all.count)
        #expect(Set(Schema.all.map(\.path)).count == Schema.all.count)
        #expect(Set(Schema.all.map(\.variable)).count == Schema.all.count)
    }

    @Test(arguments: Schema.all.map(\.path))
    func `a default is in range, and setting a key by its variable shows as its own`(
        path: String
    ) throws {
        let setting = try #require(Schema.byPath[path])
        let text: String
        switch setting.fallback {
        case .text(let value), .required(let value): text = value
        case .none: return
        }
        var environment = ["KVNODE_NODE_ID": "1", "KVNODE_NODE_DATA_DIR": "data"]
        environment[setting.variable] = text
        let loaded = try ConfigurationLoader.load(.init(environment: environment))
        #expect(loaded.origin(of: path) == .environment(setting.variable))
        #expect(setting.documentation.hasSuffix("."))
    }

    @Test(arguments: [
        ("KEYSPACE", "16", "less than cluster.shards, 16"), ("CLIENT_CA", "ca.pem", "etcd.tls to be true too"),
        ("LISTEN", "10.0.0.1:2379", "but etcd.tls is off"),
    ]) func `the etcd listener's contradictions are refused`(_ name: String, _ value: String, _ text: String) {
        let environment = ["KVNODE_NODE_ID": "1", "KVNODE_NODE_DATA_DIR": "data", "KVNODE_ETCD_\(name)": value]
        let error = #expect(throws: (any Error).self) { try ConfigurationLoader.load(.init(environment: environment)) }
        #expect(String(describing: error).contains(text))
    }

    /// Counts the settable fields of a configuration, recursively.
    private func leafCount(_ value: Any) -> Int {
        Mirror(reflecting: value).children.reduce(0) { count, child in
            let isSection = String(reflecting: type(of: child.value)).hasPrefix("KVConfiguration.NodeConfiguration.")
            return count + (isSection ? leafCount(child.value) : 1)
        }
    }
}
