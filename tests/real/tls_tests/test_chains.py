"""Generated chains get the verdict of Redis 8.8, from a client and from a primary, except where docs/reference/tls.md differs.

REDIS8_SERVER names that server. CHAINS is the number of random chains, and SEED chooses them.
"""

import os
import random
import re
import unittest

from certificate_chains import Certificate, Chain
from cluster_nodes import DARTER, until
from tls_nodes import VERSIONS, TlsTest

REDIS8 = os.environ.get("REDIS8_SERVER")
ROOT = Certificate("/CN=root")
MIDDLE = Certificate("/CN=middle", ROOT)
LEAF = Certificate("/O=company/CN=leaf", MIDDLE, "CA:FALSE")
PAST, FUTURE = (2001, 2002), (2110, 2120)
PSS = "-sigopt rsa_padding_mode:pss -sigopt rsa_pss_saltlen"
NAMES = "subjectAltName=DNS:a.example.test,IP:192.0.2.1,URI:spiffe://example.test/a,email:a@example.test"

# A change, and the verdicts if the root, the issuing CA or the leaf has it.
CHANGES = [
    ({"constraints": "CA:FALSE"}, "none none both"),
    ({"constraints": "CA:FALSE,pathlen:0"}, "none none both"),
    ({"constraints": "CA:TRUE,pathlen:0"}, "none both both"),
    ({"constraints": "CA:TRUE,pathlen:1"}, "both both both"),
    ({"constraints": "", "more": "nsComment=none"}, "none none both"),
    ({"constraints": "", "more": "keyUsage=keyCertSign"}, "both none none"),
    ({"more": "keyUsage=critical,digitalSignature"}, "none none both"),
    ({"more": "keyUsage=keyCertSign"}, "both both none"),
    ({"more": "extendedKeyUsage=serverAuth"}, "server server server"),
    ({"more": "extendedKeyUsage=critical,clientAuth"}, "client client client"),
    ({"more": "extendedKeyUsage=anyExtendedKeyUsage"}, "none none none"),
    ({"more": "nsCertType=server"}, "both both server"),
    ({"more": "certificatePolicies=critical,2.999.1"}, "both both both"),
    ({"more": "policyConstraints=critical,requireExplicitPolicy:0 inhibitAnyPolicy=critical,0"}, "both both both"),
    ({"more": "crlDistributionPoints=critical,URI:http://example.test/crl"}, "both both both"),
    ({"more": "2.999.2=critical,ASN1:NULL"}, "none none none"),
    ({"more": "2.999.2=ASN1:NULL"}, "both both both"),
    ({"years": PAST}, "none none none"),
    ({"years": FUTURE}, "none none none"),
    ({"years": (1960, 9999)}, "both both both"),
    ({"signature": "sha1"}, "both none none"),
    ({"signature": "sha224"}, "both both both"),
    ({"signature": "sha512"}, "both both both"),
    ({"key": "rsa:1024"}, "none none none"),
    ({"key": "rsa:2048"}, "both both both"),
    ({"key": "P-384"}, "both both both"),
    ({"key": "ed25519"}, "both both both"),
]
# Settings of a TRUSTED CERTIFICATE, and the verdicts for a root, for an issuing CA beside its root, and for one alone.
TRUST = {
    "-trustout": "both both both",
    "-addtrust clientAuth": "client client client",
    "-addtrust anyExtendedKeyUsage": "both both both",
    "-addreject clientAuth": "server server server",
    "-addreject anyExtendedKeyUsage": "none none none",
}
# Name constraints that NAMES are within, and that they are outside of.
SUBTREES = [
    ("DNS:example.test", "DNS:other.test"),
    ("IP:192.0.2.0/255.255.255.0", "IP:198.51.100.0/255.255.255.0"),
    ("URI:example.test", "URI:other.test"),
    ("email:example.test", "email:other.test"),
]


def chain(root={}, middle={}, leaf={}, trusts="root", in_directory=False) -> Chain:
    """Three certificates with these changes. The peer sends the issuing CA unless the server has it."""
    cas = {"root": ROOT.but(**root)}
    cas["middle"] = MIDDLE.but(issuer=cas["root"], **middle)
    sent = [LEAF.but(issuer=cas["middle"], **leaf), cas["middle"]]
    return Chain(sent[: 1 if "middle" in trusts else 2], [cas[name] for name in trusts.split()], in_directory)


def limits():
    for change, verdicts in CHANGES:
        for place, verdict in zip(("root", "middle", "leaf"), verdicts.split()):
            yield verdict, chain(**{place: change})
            if place != "leaf" and verdict != "both":
                yield verdict, chain(**{place: change}, trusts="middle root")
    for inside, outside in SUBTREES:
        for verdict, rule in ("both", f"permitted;{inside}"), ("none", f"permitted;{outside}"), ("none", f"excluded;{inside}"):
            yield verdict, chain({"more": f"nameConstraints=critical,{rule}"}, leaf={"more": NAMES}, trusts="middle root")
    for verdict, subject in ("both", "/O=company/CN=a.example.test"), ("none", "/O=other/CN=a.other.test"):
        for subtree in "dirName:company", "DNS:example.test":
            yield verdict, chain(middle={"more": f"nameConstraints=permitted;{subtree}"}, leaf={"subject": subject})
    for verdict, signature in ("both", f"sha256 {PSS}:max"), ("both", f"sha384 {PSS}:digest"), ("none", f"sha1 {PSS}:20"), ("none", "md5"):
        yield verdict, chain(middle={"key": "rsa:2048"}, leaf={"signature": signature})
    for verdict, key in ("both", "P-521"), ("both", "P-224"), ("both", "brainpoolP256r1"), ("both", "rsa-pss"), ("none", "P-192"):
        yield verdict, chain({"key": key})
    # Without extensions, OpenSSL before 3.2 writes version 1.
    yield "both", chain(leaf={"constraints": ""})
    yield "none", chain(middle={"constraints": ""})


def anchors():
    for trust, verdicts in TRUST.items():
        it = {"trust": trust}
        chains = [chain(it), chain(middle=it, trusts="middle root"), chain(middle=it, trusts="middle")]
        yield from zip(verdicts.split(), chains if "addtrust" in trust else chains[:2])
    for in_directory in False, True:
        for verdict, trusts in ("both", "root"), ("both", "middle root"):
            yield verdict, chain(trusts=trusts, in_directory=in_directory)
        yield "both", Chain([LEAF, MIDDLE], [ROOT.but(years=PAST), ROOT.but(key="P-384"), ROOT], in_directory)
    for more in "", "keyUsage=digitalSignature":
        alone = LEAF.but(issuer=None, more=more)
        for verdict, it in ("both", alone), ("none", alone.but(years=PAST)), ("server", alone.but(trust="-addreject clientAuth")):
            yield verdict, Chain([it], [it])
        yield "none", Chain([alone], [alone.but(key="P-384")])
        yield "none", Chain([Certificate("/CN=below", alone), alone], [alone])
    old = Certificate("/CN=old")
    crossed = ROOT.but(issuer=old)
    yield "both", Chain([LEAF, MIDDLE, crossed], [old])
    yield "both", Chain([LEAF, MIDDLE, crossed], [old.but(years=PAST), ROOT])
    yield "none", Chain([LEAF, MIDDLE, crossed], [old.but(constraints="CA:TRUE,pathlen:1")])
    yield "none", Chain([LEAF, MIDDLE, crossed, old.but(issuer=ROOT)], [Certificate("/CN=other")])
    yield "both", Chain([LEAF, old, ROOT, MIDDLE.but(years=PAST), MIDDLE], [ROOT])
    yield "none", Chain([LEAF, MIDDLE, ROOT], [old])
    yield "none", Chain([LEAF], [ROOT])
    long = [MIDDLE]
    for number in range(9):
        long.insert(0, Certificate(f"/CN=ca{number}", long[0]))
    yield "both", Chain(long, [ROOT])


def without_root():
    """Chains that Redis refuses, with the verdicts of Darter. It trusts what the CA file lists, within its limits."""
    for in_directory in False, True:
        yield "both", chain(trusts="middle", in_directory=in_directory)
    for sent in [LEAF, MIDDLE], [LEAF, MIDDLE, ROOT]:
        yield "both", Chain(sent, [MIDDLE])
        yield "both", Chain(sent, [LEAF])
    yield "both", Chain([MIDDLE], [MIDDLE])
    yield "both", Chain([LEAF], [LEAF])
    yield "both", Chain([LEAF], [MIDDLE, Certificate("/CN=other")])
    yield "both", Chain([LEAF], [MIDDLE, ROOT.but(key="P-384")])
    for change, verdicts in CHANGES:
        # Nothing depends on the signature of a CA that is trusted itself.
        yield "both" if "signature" in change else verdicts.split()[1], chain(middle=change, trusts="middle")
    for trust, verdicts in TRUST.items():
        if "addtrust" not in trust:
            yield verdicts.split()[2], chain(middle={"trust": trust}, trusts="middle")
    yield "none", chain(middle={"more": "nameConstraints=permitted;DNS:other.test"}, leaf={"more": NAMES}, trusts="middle")
    # The root and the other CAs below it gain no trust, and a listed leaf vouches for nobody.
    sibling = Certificate("/CN=sibling", ROOT)
    yield "none", Chain([LEAF.but(issuer=sibling), sibling, ROOT], [MIDDLE])
    yield "none", Chain([LEAF.but(issuer=ROOT), ROOT], [MIDDLE])
    yield "none", Chain([LEAF.but(issuer=MIDDLE.but(key="P-384")), MIDDLE.but(key="P-384"), ROOT], [MIDDLE])
    yield "none", Chain([LEAF.but(subject="/CN=neighbour"), MIDDLE], [LEAF])
    yield "none", Chain([Certificate("/CN=below", LEAF), LEAF], [LEAF])
    yield "none", Chain([LEAF.but(years=PAST)], [LEAF.but(years=PAST)])
    # The limits of a listed CA apply to the listed CAs below it.
    for verdict, upper in ("both", MIDDLE), ("none", MIDDLE.but(constraints="CA:TRUE,pathlen:0")), ("none", MIDDLE.but(years=PAST)):
        lower = Certificate("/CN=lower", upper)
        yield verdict, Chain([LEAF.but(issuer=lower)], [lower, upper])
        yield verdict, Chain([LEAF.but(issuer=lower), lower], [upper])


def by_extended_usage():
    """Leaves that Redis refuses in some role for their keyUsage or nsCertType, with the verdicts of Darter."""
    # With TLS 1.2, OpenSSL as the server can use such a certificate only if its key is RSA.
    authority = ROOT.but(key="rsa:2048", more="keyUsage=keyCertSign,cRLSign")
    yield "both", Chain([authority], [authority])
    yield "both", chain(leaf={"key": "rsa:2048", "constraints": "CA:TRUE", "more": "keyUsage=keyCertSign"})
    yield "both", chain(leaf={"key": "rsa:2048", "more": "keyUsage=keyEncipherment extendedKeyUsage=serverAuth,clientAuth"})
    yield "client", chain(leaf={"more": "nsCertType=server extendedKeyUsage=clientAuth"})
    listed = LEAF.but(issuer=None, key="rsa:2048", more="keyUsage=keyEncipherment")
    yield "both", Chain([listed], [listed])


CASES = [*limits(), *anchors()]
OWN_CASES = [*without_root(), *by_extended_usage()]
# Redis accepts these, and docs/reference/tls.md says that Darter does not.
EXCEPTIONS = [
    chain({"key": "ed448"}),
    chain(middle={"trust": "-addtrust anyExtendedKeyUsage", "years": PAST}, trusts="middle"),
    chain(leaf={"key": "rsa-pss"}),
    chain(middle={"key": "rsa:2048"}, leaf={"signature": "sha3-256"}),
    chain({"constraints": "", "more": "nsCertType=sslCA"}),
    chain({"more": "extendedKeyUsage=codeSigning", "trust": "-addtrust anyExtendedKeyUsage"}),
]


class Chains(TlsTest):
    def judge(self, program: str):
        """Starts a server. Returns a function for its verdicts."""
        self.server = server = self.start("loglevel", "verbose", program=program)
        control = self.connect(server.port)
        return lambda it, version=VERSIONS[1]: it.verdict(server, control, version)

    def check(self, program: str, cases: list, on_exceptions: str) -> None:
        verdict = self.judge(program)
        for number, (expected, it) in enumerate(cases):
            with self.subTest(it):
                self.assertEqual(verdict(it, VERSIONS[number % 2]), expected)
        self.assertEqual([verdict(it) for it in EXCEPTIONS], [on_exceptions] * len(EXCEPTIONS))
        self.assertEqual(verdict(chain(leaf={"key": "P-521"})), "both")

    def test_darter_has_the_listed_verdicts_and_logs_its_reasons(self) -> None:
        self.check(DARTER, CASES + OWN_CASES, "none")
        refused = sum(verdict in ("none", "server") for verdict, _ in CASES + OWN_CASES) + len(EXCEPTIONS)
        until("a reason for each refusal", lambda: self.server.log.read_text().count("Error accepting") == refused)
        for reason in re.findall("Error accepting.*?: (.*)", self.server.log.read_text()):
            self.assertRegex(reason, r"^the peer[^[{]{10,250}$")
        self.server.await_line("/CN=root: path length constraint exceeded")

    @unittest.skipUnless(REDIS8, "no REDIS8_SERVER")
    def test_redis_has_the_listed_verdicts(self) -> None:
        self.check(REDIS8, CASES, "both")

    @unittest.skipUnless(REDIS8, "no REDIS8_SERVER")
    def test_random_chains_get_the_verdict_of_redis(self) -> None:
        darter, redis, draw = self.judge(DARTER), self.judge(REDIS8), random.Random(os.environ.get("SEED", "1"))

        def changes(place: int) -> dict:
            weights = [1 if verdicts.split()[place] == "none" else 6 for _, verdicts in CHANGES]
            return {name: value for change, _ in draw.choices(CHANGES, weights, k=2) for name, value in change.items()}

        self.assertEqual(*(verdict(chain({"constraints": ""})) for verdict in (darter, redis)), "a root of version 1")
        for _ in range(int(os.environ.get("CHAINS", "20"))):
            it, version = chain(*map(changes, range(3)), draw.choice(["root", "middle root"])), draw.choice(VERSIONS)
            if "CA:TRUE" in it.sent[0].constraints and it.sent[0].more in ("keyUsage=keyCertSign", "nsCertType=server"):
                continue  # Only Darter accepts a CA's own certificate.
            with self.subTest(it):
                self.assertEqual(darter(it, version), redis(it, version))
