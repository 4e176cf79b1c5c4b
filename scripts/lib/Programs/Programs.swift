// `swift build` takes one product at a time, which leaves processors idle at the end of each. This empty module depends on all
// programs that scripts/build-release is asked for, so that one build compiles them side by side.
