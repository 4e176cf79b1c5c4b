"""The code of scripts/bench.

A `Measurement` in sections/ starts servers on a `Testbed`, sends them loads, and yields a `Figure` for each result.
minimums.toml judges the figures by name, and report/ presents them.
"""
