"""The parts of scripts/check-etcd. Each part is a module with a function `check(trial)`."""
