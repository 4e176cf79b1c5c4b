/// The actions that clients must take in a batch of runs with shrunk limits.
enum ClientCount: String, CaseIterable {
    case longPipeline = "pipelines of hundreds of commands"
    case blockedSender = "replies left unread by a client that was still sending"
    case slowRead = "reads of slow clients"
    case expiry = "keys set to expire within the run"
}
