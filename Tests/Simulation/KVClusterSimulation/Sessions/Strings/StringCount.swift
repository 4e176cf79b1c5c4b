/// The paths that a batch of runs with long strings must take.
enum StringCount: String, CaseIterable {
    case uploadEntry = "applied entries that use an upload"
    case longWrite = "writes of values that need an upload"
    case longTransaction = "EXECs with such values"
    case longScript = "scripts with such values"
    case longAcrossGroups = "writes of such values across groups"
    case longRead = "reads of values that need several parts"
    case brokenCommand = "clients that disconnected within a command"
    case brokenReply = "connections that ended within a reply"
    case paged = "strings in pages"
    case orphanedPage = "orphaned pages that were collected"
    case expiredUpload = "uploads that expired"
}
