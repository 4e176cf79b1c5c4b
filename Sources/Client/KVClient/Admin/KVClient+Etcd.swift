package import KVAdminModel

extension KVClient {
    /// Describes the etcd keyspaces that are in use, as the nearest replicas know them.
    package func etcdKeyspaces(only number: Int? = nil) async throws(ClientError) -> [EtcdKeyspaceStatus] {
        try await askAboutEtcd(AdminRequest(\.data.etcdKeyspaces, query: ["keyspace": number]))
    }

    /// The numbers of the etcd keyspaces that are in use and in which this client's user may read keys.
    package func readableEtcdKeyspaces() async throws(ClientError) -> [Int] {
        try await askAboutEtcd(AdminRequest(target: "/v1/browse/keyspaces", wrapper: "keyspaces"))
    }

    /// Runs an encoded step of an import, and returns the keyspace's revision.
    ///
    /// Every step may be repeated, so it is sent until a node answers or the request timeout passes.
    @discardableResult
    package func runEtcdImport(step: [UInt8], in keyspace: Int) async throws(ClientError) -> Int64 {
        try await askAboutEtcd(AdminRequest(\.data.importEtcd, query: ["keyspace": keyspace], body: step))
    }

    private func askAboutEtcd<Response>(_ request: AdminRequest<Response>) async throws(ClientError) -> Response {
        let answer = try await http.repeating(request.method, request.target, request.body)
        return try request.response(in: answer, from: configuration.httpEndpoints[0])
    }
}
