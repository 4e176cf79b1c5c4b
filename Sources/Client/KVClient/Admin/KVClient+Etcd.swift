package import KVAdminModel

extension KVClient {
    private struct KeyspaceList<Item: Decodable>: Decodable {
        let keyspaces: [Item]
    }

    /// Describes the etcd keyspaces that are in use, as the nearest replicas know them.
    package func etcdKeyspaces(only number: Int? = nil) async throws(ClientError) -> [EtcdKeyspaceStatus] {
        try await keyspaceList("/admin/v1/etcd" + (number.map { "?keyspace=\($0)" } ?? ""))
    }

    /// The numbers of the etcd keyspaces that are in use and in which this client's user may read keys.
    package func readableEtcdKeyspaces() async throws(ClientError) -> [Int] {
        try await keyspaceList("/v1/browse/keyspaces")
    }

    /// Runs an encoded step of an import, and returns the keyspace's revision.
    ///
    /// Every step may be repeated, so it is sent until a node answers or the request timeout passes.
    @discardableResult
    package func runEtcdImport(step: [UInt8], in keyspace: Int) async throws(ClientError) -> Int64 {
        struct Outcome: Decodable {
            let revision: Int64
        }
        let answer = try await http.repeating("POST", "/admin/v1/etcd/import?keyspace=\(keyspace)", step)
        return (try decodeEtcd(answer) as Outcome).revision
    }

    private func keyspaceList<Item: Decodable>(_ path: String) async throws(ClientError) -> [Item] {
        (try decodeEtcd(await http.read(path)) as KeyspaceList<Item>).keyspaces
    }

    private func decodeEtcd<Value: Decodable>(_ answer: HTTPAccess.Answer) throws(ClientError) -> Value {
        do { return try Self.decode(answer, configuration.httpEndpoints[0]) } catch {
            throw error.namingOldVersion(without: "etcd keyspaces")
        }
    }
}
