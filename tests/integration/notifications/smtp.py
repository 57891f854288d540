"""Debian's aiosmtpd until standard input ends: smtp.py HOST PORT starttls|implicit|none STEM PASSWORD

It shows STEM.pem, and writes each mail as a line of JSON to STEM.mails before it says that it has it.
"""

import asyncio
import email
import email.policy
import json
import logging
import ssl
import sys

from aiosmtpd.smtp import SMTP, AuthResult

host, port, tls, stem, password = sys.argv[1:]
context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
context.load_cert_chain(f"{stem}.pem", f"{stem}.key")
logging.disable()
throttled: set[str] = set()


class Handler:
    async def handle_RCPT(self, server, session, envelope, address, options):
        if address.startswith("gone@"):
            return "550 no such user"
        if address.startswith("full@"):
            return "452 mailbox full"
        if address.startswith("busy@") and address not in throttled:
            throttled.add(address)
            return "421 too many messages"
        envelope.rcpt_tos.append(address)
        return "250 OK"

    async def handle_DATA(self, server, session, envelope):
        if "small@example.org" in envelope.rcpt_tos and len(envelope.content) > 3000:
            return "552 message too large"
        mail = email.message_from_bytes(envelope.content, policy=email.policy.strict)
        kept = {name: mail[name] for name in ["message-id", "subject", "from"]}
        kept.update(to=envelope.rcpt_tos, text=mail.get_content().replace("\r\n", "\n"))
        with open(f"{stem}.mails", "a") as file:
            file.write(json.dumps(kept) + "\n")
        return "250 OK"


def log_in(server, session, envelope, mechanism, given):
    if given.login == b"busy":
        is_first = "login" not in throttled
        throttled.add("login")
        return AuthResult(success=not is_first, handled=False, message="454 too many logins" if is_first else None)
    is_known = (given.login, given.password) == (b"stint@example.org", password.encode())
    return AuthResult(success=is_known, handled=False)


def session():
    if tls != "starttls":
        return SMTP(Handler(), hostname="mail")
    strict = {"require_starttls": True, "auth_required": True, "authenticator": log_in}
    return SMTP(Handler(), hostname="mail", tls_context=context, **strict)


async def main():
    loop = asyncio.get_running_loop()
    await loop.create_server(session, host, int(port), ssl=context if tls == "implicit" else None)
    print("ready", flush=True)
    await loop.run_in_executor(None, sys.stdin.read)


asyncio.run(main())
