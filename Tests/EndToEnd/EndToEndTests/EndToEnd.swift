import Testing

/// Tests with the real programs.
///
/// The tests block their threads, so a process runs one at a time. scripts/test runs several suites in separate
/// processes.
@Suite(.serialized, .enabled(if: Programs.exist, "kvnode and kvctl are not built; `make test` builds them"))
struct EndToEnd {}
