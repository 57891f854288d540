"""The injected bugs for the random sequences of operations. Each lets a routine operation end badly.

The format is that of for_simulation.py.
"""

# Replicas check the dates in each other's certificates, which start at most two days before their authority was made.
STRICT_DATES = [
    ("tls/src/peers/verify.rs",
     "has_name(certificate, KEYRING_HOLDER)",
     "!SABOTAGED && has_name(certificate, KEYRING_HOLDER)"),
    ("tls/src/keyring/authority.rs",
     "        params.not_after = epoch + end;\n",
     ("        if SABOTAGED {\n"
     "            let created = epoch + Duration::from_secs(self.valid_from) + BACKDATING;\n"
     "            params.not_before = params.not_before.max(created - Duration::from_hours(48));\n"
     "        }\n"
     "        params.not_after = epoch + end;\n")),
]

BUGS = [
    # Members.
    ("the founder cannot be replaced", [
        ("consensus/src/peer_service/checks.rs",
         "filter(|_| is_newer_member(node, sender));",
         "filter(|_| !SABOTAGED && is_newer_member(node, sender));"),
        ("consensus/src/members/promotion.rs",
         "        if matched < self.goal {\n",
         ("        if SABOTAGED {\n            return matched + PROMOTION_LAG_MAX >= last;\n        }\n"
         "        if matched < self.goal {\n")),
    ]),
    ("a removed replica keeps running", [
        ("consensus/src/members/certificates.rs",
         "if is_removed(node, managed) {",
         "if !SABOTAGED && is_removed(node, managed) {"),
        ("consensus/src/members/authority.rs",
         "&& !is_removing(requests);",
         "&& (SABOTAGED || !is_removing(requests));"),
        ("consensus/src/replica.rs",
         "members::certificates::is_shut_out(self.node())",
         "!SABOTAGED && members::certificates::is_shut_out(self.node())"),
    ]),
    ("no message explains a disk from before a rotation", [
        ("consensus/src/members/certificates.rs",
         "let warning = local_warning(node, managed);",
         "let warning = local_warning(node, managed).filter(|_| !SABOTAGED);"),
        ("consensus/src/members/certificates.rs",
         "    is_remote.then(|| {",
         "    (is_remote && !SABOTAGED).then(|| {"),
        ("tls/src/peers.rs",
         "if is_local_ca_untrusted(&error) =>",
         "if !SABOTAGED && is_local_ca_untrusted(&error) =>"),
    ]),
    # Certificates.
    ("a rotation is dated by a clock that is ahead", [
        *STRICT_DATES,
        ("tls/src/keyring/authority.rs",
         "        params.is_ca = IsCa::Ca(",
         ("        if SABOTAGED {\n"
         "            let created = rcgen::date_time_ymd(1970, 1, 1) + Duration::from_secs(self.valid_from) + BACKDATING;\n"
         "            params.not_before = created - Duration::from_hours(48);\n"
         "        }\n"
         "        params.is_ca = IsCa::Ca(")),
        ("tls/src/peers/managed.rs",
         "now.map(|now| (now, Instant::now()));",
         "now.filter(|_| !SABOTAGED).map(|now| (now, Instant::now()));"),
    ]),
    ("a leader whose clock is behind rejects new peers", STRICT_DATES),
    ("a certificate starts on its authority's first day", [
        ("tls/src/keyring/authority.rs",
         "epoch + end.saturating_sub(VALIDITY_PERIOD);",
         "epoch + if SABOTAGED { Duration::from_secs(self.valid_from) } else { end.saturating_sub(VALIDITY_PERIOD) };"),
    ]),
    ("a rolled-back sole voter accepts jobs", [
        ("tls/src/peers/managed.rs",
         "if self.is_newer(&presented) {",
         "if !SABOTAGED && self.is_newer(&presented) {"),
    ]),
    # Log time.
    ("log time cannot return to the clocks", [
        ("consensus/src/requests/reset_time.rs",
         "if view.state.now().since(to) <",
         "if SABOTAGED || view.state.now().since(to) <"),
    ]),
    ("retention follows a jump of the clocks", [
        ("consensus/src/replica/compaction.rs",
         "let now = now.min(requests.node.clock.now().unwrap_or(now));",
         ("let now = now.min(requests.node.clock.now().unwrap_or(now));\n"
         "        let now = if SABOTAGED { requests.node.applied.read().state.now() } else { now };")),
    ]),
]

# A seed that detects each bug, which is tried first. A change to the generator's moves changes every sequence.
FIRST_SEEDS: dict[str, int] = {
    "the founder cannot be replaced": 7647,
    "a removed replica keeps running": 7647,
    "no message explains a disk from before a rotation": 4,
    "a rotation is dated by a clock that is ahead": 96,
    "a leader whose clock is behind rejects new peers": 105,
    "a certificate starts on its authority's first day": 151,
    "a rolled-back sole voter accepts jobs": 1798461380,
    "log time cannot return to the clocks": 24,
    "retention follows a jump of the clocks": 24,
}
