// The metrics of strings that are transferred in parts.

extension Metric {
    package static let uploadsTotal = Metric(
        "kv_string_uploads_total",
        .counter,
        help: "Long strings that clients began to send to this node, which stores them in parts."
    )
    package static let uploadsFailedTotal = Metric(
        "kv_string_uploads_failed_total",
        .counter,
        help: "Uploads of long strings that failed because a part could not be stored, as on a full disk."
    )
    package static let uploadedBytesTotal = Metric(
        "kv_string_uploaded_bytes_total",
        .counter,
        .bytes,
        help: "Bytes of long strings that this node received from clients and stored in parts."
    )
    package static let uploadSkippedBytesTotal = Metric(
        "kv_string_upload_skipped_bytes_total",
        .counter,
        .bytes,
        help: "Zeros in uploaded strings that this node left out of the log."
    )
    package static let downloadsTotal = Metric(
        "kv_string_downloads_total",
        .counter,
        help: "Long strings that this node began to read in parts for its clients."
    )
    package static let downloadedBytesTotal = Metric(
        "kv_string_downloaded_bytes_total",
        .counter,
        .bytes,
        help: "Bytes of long strings that this node read in parts for its clients."
    )
}
