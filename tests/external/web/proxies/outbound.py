"""A cluster whose only way out is tinyproxy signs a user in, and sends alerts, webhooks, heartbeats and traces.

The services listen on the loopback interface of the proxy's network, under names that only that network resolves.
They share a self-signed certificate. The proxy needs a password, and allows tunnels only to port 443.
"""

import contextlib
import http.cookiejar
import http.server
import json
import ssl
import threading
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import grpc
from processes import STINT, TIMEOUT, log, run, running, self_sign, until

HOSTS = {"chat.example": "127.0.0.2", "id.example": "127.0.0.3", "traces.example": "127.0.0.4"}
PROXY = "http://stint:sesame@10.9.0.1:3128"
URL = "https://10.9.0.2:7400"
CONFIG = f"""
[outbound]
proxy = "{PROXY}"
no_proxy = [".direct.example"]
[webhook]
allow = ["chat.example:80", "chat.example:443", "chat.example:8443"]
ca = "site.pem"
[traces]
endpoint = "https://traces.example"
ca = "site.pem"
[oidc]
issuer = "https://id.example"
client_id = "public"
ca = "site.pem"
groups.platform = "admin"
"""
JOBS = """
cluster = { heartbeat = "https://chat.example/heartbeat", heartbeat_every = "1s" }
notifiers.chat.webhook = { url = "https://chat.example/alert", form = "slack" }
actions.backup = { shell = "echo disk full; exit 3", notify.failure = "chat" }
"""
ONE_SPAN_IS_TOO_OLD = b"\x0a\x0b\x08\x01\x12\x07too old"

received: dict[str, bytes] = {}
exports: list[bytes] = []


class Chat(http.server.BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        received[self.path] = self.rfile.read(int(self.headers["Content-Length"]))
        self.send_response_only(500 if "Proxy-Authorization" in self.headers else 204)
        self.end_headers()


def main(stack: contextlib.ExitStack) -> None:
    inside = create_network(stack)
    start_services(stack)
    run(f"{inside} {STINT} cluster create --config stint.toml --data-dir data --advertise 10.9.0.2 --replicas 1")
    with Path("stint.toml").open("a") as file:
        file.write(CONFIG)
    variables = "OTEL_SERVICE_NAME=billing-jobs OTEL_RESOURCE_ATTRIBUTES=site=north%20hall"
    variables += " OTEL_EXPORTER_OTLP_HEADERS=Api-Key=a%20b"
    stack.enter_context(running("replica", f"{inside} env {variables} {STINT} serve --config stint.toml"))
    until("the replica", lambda: run(f"{STINT} login {URL} --ca data/ca.pem --token-file admin.token"))
    Path("jobs.toml").write_text(JOBS)
    until("the newest feature level", lambda: run(f"{STINT} apply --yes jobs.toml"))

    a_user_signs_in()
    run(f"{STINT} job submit backup")
    until("the alert", lambda: b"disk full" in received.get("/alert", b""))
    until("the heartbeat", lambda: "/heartbeat" in received)
    until("a trace", lambda: any(b"billing-jobs" in it and b"north hall" in it for it in exports))
    until("a warning", lambda: "rejected them: too old" in run(f"{STINT} cluster status"))
    assert exports[0] == exports[1], "the first export was not retried"
    webhooks_follow_the_address_rules()
    workers_use_their_own_settings(inside)
    assert "sesame" not in log("replica")


def create_network(stack: contextlib.ExitStack) -> str:
    """Creates the cluster's network, and returns the prefix of a command that runs there."""
    holder = stack.enter_context(running("network", "unshare --net --mount sh -c 'echo ready; exec sleep 3600'"))
    until("the namespace", lambda: "ready" in log("network"))
    inside = f"nsenter --target {holder.pid} --net --mount --wd"
    run(f"ip link add outer type veth peer name inner netns {holder.pid}")
    for prefix, link, address in [("", "outer", "10.9.0.1"), (inside, "inner", "10.9.0.2")]:
        for command in ["link set lo up", f"address add {address}/24 dev {link}", f"link set {link} up"]:
            run(f"{prefix} ip {command}")
    Path("hosts").write_text("".join(f"{address} {name}\n" for name, address in HOSTS.items()))
    run("mount --bind hosts /etc/hosts")
    return inside


def start_services(stack: contextlib.ExitStack) -> None:
    self_sign(",".join(f"DNS:{name}" for name in HOSTS))
    provider = f"node ../provider.mjs https://id.example {URL}/login/callback unused site.pem site.key"
    stack.enter_context(running("provider", provider))
    Path("proxy.conf").write_text("Listen 10.9.0.1\nPort 3128\nTimeout 600\nConnectPort 443\nBasicAuth stint sesame\n")
    stack.enter_context(running("proxy", "tinyproxy -d -c proxy.conf"))

    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain("site.pem", "site.key")
    for port in [80, 443]:
        chat = http.server.ThreadingHTTPServer((HOSTS["chat.example"], port), Chat)
        if port == 443:
            chat.socket = context.wrap_socket(chat.socket, server_side=True)
        threading.Thread(target=chat.serve_forever, daemon=True).start()

    def export(request: bytes, call: grpc.ServicerContext) -> bytes:
        assert ("api-key", "a b") in call.invocation_metadata()
        exports.append(request)
        if len(exports) == 1:
            call.abort(grpc.StatusCode.UNAVAILABLE, "starting")
        return ONE_SPAN_IS_TOO_OLD

    methods = {"Export": grpc.unary_unary_rpc_method_handler(export)}
    service = grpc.method_handlers_generic_handler("opentelemetry.proto.collector.trace.v1.TraceService", methods)
    collector = grpc.server(ThreadPoolExecutor(1), [service])
    identity = (Path("site.key").read_bytes(), Path("site.pem").read_bytes())
    collector.add_secure_port(f"{HOSTS['traces.example']}:443", grpc.ssl_server_credentials([identity]))
    collector.start()
    stack.callback(collector.stop, 0)
    until("the provider", lambda: "listening" in log("provider"))
    until("the proxy", lambda: ":3128" in run("ss -ltn"))


def a_user_signs_in() -> None:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.load_verify_locations("site.pem")
    context.load_verify_locations("data/ca.pem")
    cookies = http.cookiejar.CookieJar()
    browser = urllib.request.build_opener(
        urllib.request.HTTPSHandler(context=context), urllib.request.HTTPCookieProcessor(cookies)
    )
    browser.addheaders = [("Accept", "text/html")]
    form = browser.open(f"{URL}/login/sso", timeout=TIMEOUT)
    browser.open(f"{form.url}?name=ann", timeout=TIMEOUT)
    [token] = [cookie.value for cookie in cookies if cookie.name.endswith("-stint")]
    request = urllib.request.Request(f"{URL}/api/v0/caller", headers={"Authorization": f"Bearer {token}"})
    caller = json.load(urllib.request.urlopen(request, context=context, timeout=TIMEOUT))
    assert (caller["user"], caller["role"]) == ("ann@example.org", "admin"), caller


def assert_webhook(url: str, expected: str, options: str = "") -> None:
    output = run(f"{STINT} job submit webhook -p url={url} --follow {options}", 0 if "204" in expected else 1)
    assert expected in output, f"{url}: {output}"


def webhooks_follow_the_address_rules() -> None:
    assert_webhook("https://chat.example/secure", "204 No Content")
    assert_webhook("http://chat.example/plain?a=1", "204 No Content")
    assert {"/secure", "/plain?a=1"} <= received.keys(), received
    assert_webhook("https://chat.example:8443/", "the proxy 10.9.0.1:3128 answered 403")
    assert_webhook("https://chat.direct.example/", "failed to lookup address")
    for host in ["127.0.0.2", "2130706434", "10.9.0.1", "chat", "chat.internal", "id.example"]:
        assert_webhook(f"http://{host}/internal", "`allow` in the worker's [webhook]")
    assert "/internal" not in log("proxy")


def workers_use_their_own_settings(inside: str) -> None:
    setting = "STINT_OUTBOUND__PROXY=environment"
    for name, variables, expected in [
        ("right", f"{setting} https_proxy={PROXY}", "204 No Content"),
        ("wrong", f"{setting} HTTPS_PROXY={PROXY.replace('sesame', 'barley')}", "check the user name and password"),
        ("unset", f"HTTPS_PROXY={PROXY}", 'HTTPS_PROXY is set, but is used only with proxy = "environment"'),
    ]:
        invitation = run(f"{STINT} worker invite").split()[-1]
        settings = ["webhook.ca=site.pem", 'webhook.allow=["unresolved"]', f"worker.labels.case={name}"]
        options = f"--invitation {invitation} --data-dir {name}/data " + " ".join(f"--set '{it}'" for it in settings)
        with running(name, f"{inside} env {variables} {STINT} worker run {options}"):
            assert_webhook("https://chat.example/worker", expected, f"--where 'case == {name}'")
            if name == "right":
                assert_webhook("https://chat.internal/", "cannot resolve", "--where 'case == right'")


with contextlib.ExitStack() as servers:
    main(servers)
