// `swift build` takes one product at a time, which leaves processors idle at the end of each. This empty module depends on all
// programs in KV_PROGRAMS, so that one build compiles them side by side.
