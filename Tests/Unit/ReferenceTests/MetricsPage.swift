import KVTelemetry

struct MetricsPage {
    var text: String {
        var page = Markdown(title: "Metrics", source: "Metric.all")
        page.add(
            """
            Every node serves these metrics at `GET /metrics`. [Monitoring](../operations/monitoring.md) says which ones
            to look at, and lists their names in other systems.

            Time histograms have buckets from 50 µs to 10 s. Histograms of counts have buckets from 1 to 4,096. Libraries
            may add metrics. Two names break the Prometheus conventions, and are kept because dashboards use them:

            - `promtool check metrics` warns about the suffix of `kv_level_file_count`.
            - In OpenMetrics, `kv_connections_total` has the type `unknown`. Its family name, which lacks `_total`, would
              clash with the gauge `kv_connections`.

            The two counters of [direct reads](../design/core.md#direct-reads) count each key of an MGET. They omit
            scripts, and the reads that are routed from the start.
            """
        )
        page.addTable(["metric", "kind", "labels", "meaning"], Metric.all.sorted { $0.name < $1.name }.map(row))
        return page.text
    }

    private func row(_ metric: Metric) -> [String] {
        let kind =
            switch metric.kind {
            case .counter: "counter"
            case .gauge: "gauge"
            case .histogram: "histogram"
            }
        let labels = metric.labels.map { Markdown.code($0.rawValue) }.joined(separator: " ")
        return [Markdown.code(metric.name), kind, labels, Markdown.prose(metric.help)]
    }
}
