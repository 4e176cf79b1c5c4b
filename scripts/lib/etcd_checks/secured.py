"""Use a cluster that requires TLS and a login through etcdctl."""

import os
import secrets
import subprocess
from functools import partial
from pathlib import Path
from unittest import mock

from check_steps import ROOT, CheckError, eventually, expect, expect_in, expect_refusal, run, say
from etcd_checks.trial import PATIENCE_SECONDS, Trial

DENIED = "etcdserver: permission denied"


class SecuredCluster:
    """The user `app` may write under /app/, and read under /shared/."""

    def __init__(self, trial: Trial, *, needs_certificates: bool) -> None:
        self.folder = folder = trial.new_folder("certificates")
        for authority, names in {"nodes": ["node", "app"], "clients": ["app", "stranger"], "wrong": ["app"]}.items():
            run(ROOT / "scripts/certificates", "--out", folder / authority, *names)
        self.cluster = trial.kv(1 if trial.options.is_quick else 3, {
            "tls.certificate": f"{folder}/nodes/node.pem", "tls.key": f"{folder}/nodes/node.key",
            "tls.ca": f"{folder}/nodes/ca.pem", "etcd.tls": "true",
            "auth.required": "true", "auth.bootstrap_file": f"{folder}/nodes/administrator",
            **({"etcd.client_ca": f"{folder}/clients/ca.pem"} if needs_certificates else {}),
        })
        self.administrator = (folder / "nodes/administrator").read_text().strip()
        self.password = secrets.token_hex(16)
        eventually(lambda: self.administer("put", "/shared/a", "1"), PATIENCE_SECONDS)
        self.kvctl("user", "add", "app", "--grant", "rw:etcd:0:/app/", "--grant", "r:etcd:0:/shared/")

    def kvctl(self, *words: str) -> None:
        user, password = self.administrator.split(":")
        with mock.patch.dict(os.environ, KVCTL_USER=user, KVCTL_PASSWORD=password):
            self.cluster.kvctl(*words, "--timeout", "1m", standard_input=self.password)

    def command(self, *words: str | Path) -> list[str | Path]:
        endpoints = ",".join(f"https://127.0.0.1:{node.etcd}" for node in self.cluster.nodes)
        patience = ("--dial-timeout=40s", "--command-timeout=40s")
        return ["etcdctl", "--endpoints", endpoints, "--cacert", self.folder / "nodes/ca.pem", *patience, *words]

    def etcdctl(self, *words: str | Path, given: str = "") -> str:
        return run(*self.command(*words), given=given)

    def administer(self, *words: str) -> str:
        """A login takes precedence over the certificate's name."""
        return self.etcdctl(*self.certificate("clients/stranger"), "--user", self.administrator, *words)

    def certificate(self, name: str) -> list[str]:
        return ["--cert", f"{self.folder}/{name}.pem", "--key", f"{self.folder}/{name}.key"]


def check_grants(trial: Trial, secured: SecuredCluster, identity: list[str]) -> None:
    app, value = partial(secured.etcdctl, *identity), secrets.token_hex(4)
    lease = app("lease", "grant", "600").split()[1]
    app("put", "/app/a", value, "--lease", lease)
    expect("the value", app("get", "--prefix", "/app/", "--print-value-only"), value)
    expect("the shared value", app("get", "/shared/a", "--print-value-only"), "1")
    expect("the output under a lock", app("lock", "/app/lock", "echo", "held"), "held")
    for words in ("put /shared/a 2", "del /shared/a", "get /other", "get --from-key /app/"):
        expect_refusal(DENIED, partial(app, *words.split()))
    # The branch that is not taken counts too.
    expect_refusal(DENIED, lambda: app("txn", given="\nput /app/b 1\n\nput /other 1\n\n"))
    expect_refusal("permission denied", lambda: app("watch", "/other"))
    secured.administer("put", "/other", "1", "--lease", lease)
    expect_refusal(DENIED, lambda: app("lease", "revoke", lease))
    events = secured.folder / f"watch-{value}.log"
    with events.open("w") as output:
        command = secured.command(*identity, "watch", "/app/a", "--rev=1")
        trial.own(subprocess.Popen(command, stdout=output, stderr=output))
    trial.wait(lambda: value in events.read_text(), "etcdctl to print an event")


def check_wrong_authorities(secured: SecuredCluster) -> None:
    # All three authorities have the same name, so etcdctl does present these certificates.
    for name in ("wrong/app", "nodes/app", "clients/stranger", "none"):
        identity = [] if name == "none" else secured.certificate(name)
        try:
            secured.etcdctl(*identity, "--command-timeout=1s", "put", "/app/refused", name)
        except CheckError:
            continue
        raise CheckError(f"the certificate {name} was accepted")
    expect("the refused write", secured.etcdctl(*secured.certificate("clients/app"), "get", "/app/refused"), "")


def check_certificates(trial: Trial) -> None:
    secured = SecuredCluster(trial, needs_certificates=True)
    certificate = secured.certificate("clients/app")
    check_grants(trial, secured, certificate)
    check_wrong_authorities(secured)
    secured.kvctl("user", "revoke", "app", "etcd:0:/app/")
    eventually(lambda: expect_refusal(DENIED, lambda: secured.etcdctl(*certificate, "get", "/app/a")))
    say("  a certificate gives its user's grants; other authorities and unknown users are refused")


def check_redis_user(secured: SecuredCluster) -> None:
    secured.kvctl("user", "set", "cache", f"on >{secured.password} ~* &* +@all -@dangerous")
    read = partial(secured.etcdctl, "--user", f"cache:{secured.password}", "get", "/shared/a", "--print-value-only")
    eventually(lambda: expect_refusal("user 'cache' lacks the grant rw:etcd:0:", read))
    secured.kvctl("user", "grant", "cache", "r", "etcd:0:")
    eventually(lambda: expect("the value after the grant", read(), "1"))


def check_logins(trial: Trial) -> None:
    secured = SecuredCluster(trial, needs_certificates=False)
    etcdctl, administer = secured.etcdctl, secured.administer
    check_grants(trial, secured, ["--user", f"app:{secured.password}"])
    address = f"https://127.0.0.1:{secured.cluster.nodes[-1].etcd}"
    eventually(lambda: expect_in("the list of members", administer("member", "list"), address))
    expect_in("the status", administer("endpoint", "status"), "3.6.0")
    expect_refusal("kvctl", lambda: administer("user", "list"))
    expect_refusal("etcdserver: user name is empty", lambda: etcdctl("get", "/app/a"))
    expect_refusal("etcdserver: authentication failed", lambda: etcdctl("--user", "app:wrong", "get", "/app/a"))
    check_redis_user(secured)
    say("  a login gives its user's grants; anonymous clients and wrong passwords are refused")


def check(trial: Trial) -> None:
    check_certificates(trial)
    check_logins(trial)
