/// The result of a lookup; its bytes are valid while this value and the lookup's view are held.
///
/// Lookups return it instead of calling a closure in each branch, which would make their callers too large to inline.
package struct PinnedRow {
    package let result: GetResult
    /// The number of bytes that follow the head, if only that was read.
    var omittedBytes = 0
    var pin: Block?
}
