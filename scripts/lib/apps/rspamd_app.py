"""Keep the statistics of rspamd's Bayes classifier in the store.

A job teaches rspamd a message of new words, as spam or ham in turn. It is done when a scan recognizes that message.
Both steps are transactions over dozens of keys.
"""

import contextlib
import http.client
import json
import os
import random
import socket
import string
import subprocess
import sys
import time
import urllib.parse
from pathlib import Path
from typing import Any

import harness

WORDS = 12
# A word that was seen only once has too little weight to decide the class.
REPEATS = 4
SCANS_MAX = 5


def kind_of(job: int) -> str:
    return "spam" if job % 2 else "ham"


def message_of(job: int) -> str:
    letters = random.Random(job)
    text = " ".join("".join(letters.choices(string.ascii_lowercase, k=8)) for _ in range(WORDS))
    return f"Message-ID: <{job}@kv.invalid>\r\nContent-Type: text/plain\r\n\r\n" + f"{text}\r\n" * REPEATS


class Rspamd:
    def __init__(self) -> None:
        # rspamd needs a name server, although it has nothing to look up. This one never answers.
        self.nameserver = socket.socket(type=socket.SOCK_DGRAM)
        self.nameserver.bind(("127.0.0.1", 0))
        with socket.create_server(("127.0.0.1", 0)) as unused:
            self.port = unused.getsockname()[1]
        # Compiling the full list of top-level domains would take many seconds.
        Path("domains").write_text("invalid\n")
        store = urllib.parse.urlsplit(harness.URL)
        variables = {"STORE": store.netloc, "DATABASE": store.path[1:], "LISTEN": f"127.0.0.1:{self.port}",
                     "NAMESERVER": f"127.0.0.1:{self.nameserver.getsockname()[1]}",
                     **dict.fromkeys(("DBDIR", "RUNDIR", "CONFDIR", "LOCAL_CONFDIR"), os.getcwd())}
        # rspamd does not run as root. Debian's package creates this user.
        user = ["--user", "_rspamd", "--group", "_rspamd"] if os.getuid() == 0 else []
        command = ["rspamd", "--no-fork", "--config", str(Path(__file__).with_name("rspamd.conf")), *user]
        self.process = subprocess.Popen(command + [f"--var={name}={value}" for name, value in variables.items()])
        # The number of scans so far, for each job that was learned but not yet recognized.
        self.scans: dict[int, int] = {}

    def wait_until_listening(self) -> None:
        while self.process.poll() is None:
            with contextlib.suppress(ConnectionRefusedError), socket.create_connection(("127.0.0.1", self.port)):
                return
            time.sleep(0.2)
        sys.exit(f"rspamd exited at startup with status {self.process.returncode}")

    def post(self, path: str, job: int) -> Any:
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.port, timeout=30)) as connection:
            connection.request("POST", path, message_of(job))
            reply = connection.getresponse()
            if reply.status != http.client.OK:
                raise RuntimeError(f"{path} returned {reply.status}: {reply.read().decode()}")
            return json.load(reply)

    def learn(self, job: int) -> None:
        self.post(f"/learn{kind_of(job)}", job)
        self.scans[job] = 0

    def scan_learned(self, handle: None) -> None:
        """A scan whose connection breaks succeeds without a class, so it is repeated."""
        for job in [job for job, count in self.scans.items() if count < SCANS_MAX]:
            symbols = self.post("/checkv2", job)["symbols"]
            self.scans[job] += 1
            if f"BAYES_{kind_of(job).upper()}" in symbols:
                harness.work(job)
                del self.scans[job]


rspamd = Rspamd()
rspamd.wait_until_listening()
harness.produce(rspamd.learn, rspamd.scan_learned)
