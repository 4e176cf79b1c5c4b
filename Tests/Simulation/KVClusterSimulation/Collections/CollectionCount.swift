/// Coverage counters for the collections workload; every event must occur in a large batch of seeds.
enum CollectionCount: String, CaseIterable, Sendable {
    case modelled = "commands checked against a model"
    case unmodelled = "other commands on collections"
    case program = "programs"
    case rollback = "rollbacks"
    case packed = "packed collections verified"
    case spread = "spread collections verified"
    case orphanedPage = "pages left to the collector by the clients"
}
