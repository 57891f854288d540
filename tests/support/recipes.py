"""Runs nginx and HAProxy with the text of docs/operations/proxy.md."""

from collections.abc import Sequence
from pathlib import Path

from harness import ROOT, Daemon

NGINX_MAIN = "daemon off; master_process off; user root; pid nginx.pid; error_log stderr; events {}"
NGINX_PATHS = "".join(f"{kind}_temp_path .;" for kind in ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"])


def code_block(page: str, language: str) -> str:
    """Returns the first block in this language on a page of the manual."""
    return (ROOT / "docs" / page).read_text().split(f"```{language}\n")[1].split("```")[0]


def from_manual(name: str, directory: Path, port: int, replicas: Sequence[str], site: Path, ca: Path) -> Daemon:
    """Prepares "nginx" or "haproxy" in a new directory. `site` is the proxy's certificate and key, without a suffix."""
    text = code_block("operations/proxy.md", name).replace("443 ssl", f"{port} ssl")
    text = text.replace(f"/etc/{name}", str(directory))
    for number, address in enumerate(replicas, 1):
        text = text.replace(f"replica-{number}.example.org:7400", address)
    config = directory / "config"
    if name == "nginx":
        text = f"{NGINX_MAIN} http {{ access_log off; {NGINX_PATHS} {text} }}"
        proxy = Daemon(["nginx", "-p", str(directory), "-e", "stderr", "-c", str(config)], directory)
    else:
        proxy = Daemon(["haproxy", "-db", "-f", str(config)], directory)
    config.write_text(text)
    key = site.with_suffix(".key").read_text()
    (directory / "tools.key").write_text(key)
    (directory / "tools.pem").write_text(site.with_suffix(".pem").read_text() + key)
    (directory / "stint-ca.pem").write_text(ca.read_text())
    return proxy
