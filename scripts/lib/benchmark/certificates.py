"""Make the certificates of a trial, and give each program its settings for TLS."""

import ssl
import subprocess
from pathlib import Path

from local_cluster import ROOT, ClusterError, yaml_text


class Certificates:
    """A CA, and one certificate for 127.0.0.1 that all servers share. Clients need no certificate."""

    def __init__(self, folder: Path) -> None:
        # A name that ends with a number would be valid only for that node.
        done = subprocess.run([ROOT / "scripts/certificates", "--out", folder, "any"], capture_output=True, text=True)
        if done.returncode != 0:
            raise ClusterError(f"scripts/certificates failed: {done.stderr.strip()}")
        self.ca, self.certificate, self.key = (str(folder / name) for name in ("ca.pem", "any.pem", "any.key"))

    @property
    def node_settings(self) -> dict[str, str]:
        """TLS for Redis clients and between nodes. HTTP stays plain, because `LocalCluster` polls it."""
        return {"tls.ca": yaml_text(self.ca), "tls.certificate": yaml_text(self.certificate),
                "tls.key": yaml_text(self.key), "resp.tls": "true", "peer.tls": "true"}

    def redis_server_flags(self, port: int) -> list[str]:
        """TLS for clients and replicas on `port`, next to the server's plain port."""
        return ["--tls-port", str(port), "--tls-ca-cert-file", self.ca, "--tls-cert-file", self.certificate,
                "--tls-key-file", self.key, "--tls-auth-clients", "no", "--tls-replication", "yes"]

    @property
    def redis_benchmark_flags(self) -> list[str]:
        return ["--tls", "--cacert", self.ca]

    def client_context(self) -> ssl.SSLContext:
        return ssl.create_default_context(cafile=self.ca)
