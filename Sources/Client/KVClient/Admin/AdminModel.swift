// The client shares the administration types with the server, and a program needs to import only KVClient for them.
//
// Type aliases would not be enough: a public signature could not name a nested type, such as `NodeStatus.Group`.
@_exported public import KVAdminModel
