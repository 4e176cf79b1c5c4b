/// The events that runs with collections count; a large batch must have some of each.
enum CollectionCount: String, CaseIterable, Sendable {
    case modelled = "commands checked against a model"
    case unmodelled = "other commands on collections"
    case program = "programs"
    case rollback = "rollbacks"
    case packed = "packed collections verified"
    case spread = "spread collections verified"
    case orphanedPage = "pages left to the collector at the end"
}
