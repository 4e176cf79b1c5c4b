// Re-export the administration types that the client shares with the server, so that programs need to import only
// KVClient.
//
// Type aliases would not be enough: a public signature could not name a nested type, such as `NodeStatus.Group`.
@_exported public import KVAdminModel
