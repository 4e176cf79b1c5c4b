/// The operations on the whole cluster's data: hot and big keys, the change stream and etcd keyspaces.
package struct DataOperations: Sendable {
    package let hotKeys = AdminOperation<Void, HotKeys>(.get, "hot", query: ["top", "window"])
    /// Starts a scan, or continues the one that `scan` names.
    package let bigKeys = AdminOperation<Void, BigKeys>(
        .get,
        "big",
        query: ["top", "prefix", "database", "delimiter", "depth", "scan"]
    )

    package let changeStatus = AdminOperation<Void, ChangeStatus>(.get, "changes")
    /// Turns the change stream on, or sets its retention.
    package let keepChanges = AdminOperation<Void, ChangeStatus>(.put, "changes", query: ["time", "bytes"]) { _ in
        "set the retention of the change stream"
    }
    package let turnChangesOff = AdminOperation<Void, ChangeStatus>(.delete, "changes") { _ in
        "turned the change stream off"
    }

    /// Lists the counters of the keyspaces that are in use.
    package let etcdKeyspaces = AdminOperation<Void, [EtcdKeyspaceStatus]>(
        .get,
        "etcd",
        query: ["keyspace"],
        wrappedIn: "keyspaces"
    )
    /// Runs one step of an import; the body is an encoded `EtcdCommand.importing`.
    package let importEtcd = AdminOperation<[UInt8], Int64>(
        .post,
        "etcd/import",
        query: ["keyspace"],
        wrappedIn: "revision"
    ) { request in
        let verbs = ["begin": "began an", "finish": "finished the", "cancel": "cancelled the"]
        return verbs[request["step"]].map { "\($0) import into etcd keyspace \(request.values["keyspace"] ?? "0")" }
    }
}
