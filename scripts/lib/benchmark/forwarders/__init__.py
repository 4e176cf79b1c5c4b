"""The flags and the output of scripts/bench-engine and scripts/bench-scale, which each run one section."""
