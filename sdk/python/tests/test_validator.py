"""Validators: what they accept, what they refuse, and when they say that they don't know."""

import asyncio
import gc
import hashlib
import os
import threading
import time
import unittest
import warnings

try:
    import cryptography  # noqa: F401
except ImportError:
    raise unittest.SkipTest("there is no cryptography") from None

import deputy
from deputy import _claims, _follower, _proofs

from .cluster import AUDIENCE, ISSUER, ORDER, Boot, Followed, Signer, b64, claims, compact, entry, event, eventually, new_id
from .node import nobody

SESSION = "ses_0m85v2s0000000000000000000"


class Case(unittest.TestCase):
    def node(self, *signers):
        node = Followed(*signers)
        self.addCleanup(node.__exit__)
        return node

    def start(self, *nodes, **options):
        addresses = [n if isinstance(n, str) else n.url for n in nodes]
        validator = deputy.Validator(options.pop("audience", AUDIENCE), deputy.Client(addresses, "dpt_runtime"), **options)
        validator.start()
        self.addCleanup(validator.close)
        return validator

    def ready(self, *nodes, **options):
        validator = self.start(*nodes, **options)
        validator.ready()
        return validator

    def refused(self, reason, validate, *args, **options):
        with self.assertRaises(deputy.TokenError) as caught:
            validate(*args, **options)
        self.assertEqual(caught.exception.reason, reason, caught.exception)
        return caught.exception


def reason(validator, token):
    """Why a token is refused; "" where it is good, None where that can't be told."""
    try:
        validator.validate(token)
        return ""
    except deputy.TokenError as e:
        return e.reason
    except deputy.NotFresh:
        return None


class Tokens(Case):
    def test_what_is_good_is_accepted_and_nothing_else(self):
        signer, other = Signer(), Signer()
        node = self.node(signer)
        validator = self.ready(node)
        good = signer.token()
        found = validator.validate(good)
        self.assertEqual(
            (found.subject, found.scopes, found.principal), ("support-triage-agent", ("zendesk.tickets.read",), "")
        )
        self.assertTrue(found.allows("zendesk.tickets.read"))
        self.assertFalse(found.allows("zendesk.tickets.read", "zendesk.tickets.assign"))
        now = int(time.time())
        for why, token in {
            "audience": signer.token(aud="https://other.example.com"),
            "expired": signer.token(iat=now - 7200, exp=now - 3600),
            "not-yet": signer.token(iat=now + 10, exp=now + 20),
            "lifetime": signer.token(exp=now + 86402),
            "issuer": signer.token(iss="https://another.example.com"),
            "signature": good[:-8] + ("AAAAAAAA" if not good.endswith("AAAAAAAA") else "BBBBBBBA"),
            "malformed": "nope",
            "too-long": "x" * (1 << 20),
        }.items():
            with self.subTest(why):
                e = self.refused(why, validator.validate, token)
                self.assertEqual(e.claims is not None, why in ("audience", "expired", "not-yet", "lifetime", "issuer"))
                self.assertNotIn(token[:64], str(e))
        self.assertEqual(reason(validator, ""), "malformed")
        eventually(
            self, "a stranger's key is refused, not only unknown", lambda: reason(validator, other.token()) == "unknown-key"
        )
        validator.validate(good)

    def test_tokens_by_es256(self):
        old, new = Signer("EdDSA"), Signer("ES256")
        validator = self.ready(self.node(old, new))
        for signer in (old, new):
            self.assertEqual(validator.validate(signer.token()).kid, signer.kid)
        # Each key is for its own algorithm only, whatever a header says.
        for signer, other in ((old, new), (new, old)):
            confused = signer.sign({**signer.header, "alg": other.alg}, claims())
            self.refused("signature", validator.validate, confused)
            self.refused("signature", validator.validate, signer.sign({**signer.header, "kid": other.kid}, claims()))
            self.refused("signature", validator.validate, signer.sign(other.header, claims()))
        header, payload, signature = new.token().split(".")
        made = _claims.decode(signature)
        other = ORDER - int.from_bytes(made[32:], "big")  # which holds as well, and needs no key to be made
        for signature in (made[:32] + other.to_bytes(32, "big"), bytes(64), bytes(32) + b"\1" * 32, b"\xff" * 64):
            self.refused("signature", validator.validate, f"{header}.{payload}.{b64(signature)}")

    def test_keys_that_are_of_no_use_are_left_out(self):
        good = Signer()
        node = self.node(good)
        wrong = {**Signer("ES256").jwk, "x": b64(bytes(32))}
        node.keys += [
            {**Signer().jwk, "kid": good.kid[::-1]},
            wrong,
            {"kty": "RSA"},
            {"kty": "OKP", "crv": "Ed25519"},
            7,
            {**Signer().jwk, "alg": "ES256"},
        ]
        validator = self.ready(node)
        self.assertEqual(list(validator._follower.keys.ring), [good.kid])
        validator.validate(good.token())

    def test_for_a_user_and_one_hop_further(self):
        signer = Signer()
        validator = self.ready(self.node(signer))
        session = new_id("ses_")
        ancestry = [
            session,
            new_id("dlg_"),
            "usr_user@example.com#93",
            "agt_inbox-assistant#417",
            new_id("crd_"),
            "agt_writer#2",
            "key_x",
        ]
        said = {
            "sub": "user@example.com", "client_id": "writer", "jti": session[4:], "sid": session, "anc": ancestry,
            "act": {"sub": "writer", "act": {"sub": "inbox-assistant"}}, "agent_type": "user-delegated", "aud": [AUDIENCE, "https://x"],
        }  # fmt: skip
        found = validator.validate(signer.token(**said))
        self.assertEqual((found.principal, found.actors), ("user@example.com", ("writer", "inbox-assistant")))
        self.assertEqual(found.handles, (*ancestry, "key_" + signer.kid))
        self.refused("malformed", validator.validate, signer.token(**{**said, "anc": ancestry[:-2]}))

    def test_one_token_has_one_spelling(self):
        signer = Signer()
        validator = self.ready(self.node(signer))
        said = claims()
        text = compact(said).decode()
        header = compact(signer.header).decode()
        good = signer.sign(signer.header, said)
        head, payload, signature = good.split(".")
        validator.validate(good)
        validator.validate(signer.sign(dict(reversed(list(signer.header.items()))), dict(reversed(list(said.items())))))
        hostile = {
            "spaces around": f" {good}", "a line break": good + "\n", "padding": good + "=", "four segments": good + ".",
            "a loose bit": good[:-1] + chr(ord(good[-1]) + 1), "a short signature": good[:-2], "the other alphabet": f"{head}.{payload}.+/{signature[2:]}",
            "no signature": f"{head}.{payload}.", "encrypted": f"{head}.....",
        }  # fmt: skip
        for name, changed in {
            "white space": text.replace('"iat":', '"iat": '),
            "an escape": text.replace('"iss"', '"\\u0069ss"'),
            "something after": text + " ",
            "an array": f"[{text}]",
            "nothing": "",
            "a name twice": text.replace('"iat":', '"iat":1,"iat":'),
            "a fraction": text.replace('"iat":', '"iat":0.5,"x":'),
            "a text for a time": text.replace(str(said["exp"]), f'"{said["exp"]}"'),
            "an exponent": text.replace(str(said["exp"]), "1.7e9"),
            "a leading zero": text.replace(str(said["exp"]), f'0{said["exp"]}'),
            "zero": text.replace(str(said["exp"]), "0"),
            "true": text.replace(str(said["exp"]), "true"),
            "not a number": text.replace(str(said["exp"]), "NaN"),
            "beyond the year 9999": text.replace(str(said["exp"]), "253402300800"),
            "not ASCII": text.replace("deputy", "dépûty"),
            "deep": text.replace('"iss":', '"act":' + '{"act":' * 200 + "1" + "}" * 200 + ',"iss":'),
        }.items():
            hostile[name] = signer.sign(signer.header, changed.encode())
        for name, changed in {
            "alg none": header.replace("EdDSA", "none"),
            "alg twice": header.replace('"alg"', '"alg":"EdDSA","alg"'),
            "typ JWT": header.replace("at+jwt", "JWT"),
            "a key of its own": header[:-1] + ',"jwk":{}}',
            "crit": header[:-1] + ',"crit":["exp"]}',
            "a kid that is no thumbprint": header.replace(signer.kid, "../../etc/passwd"),
        }.items():
            hostile[name] = signer.sign(changed.encode(), said)
        session, agent, credential = said["anc"]
        for name, changes in {
            "an unknown claim": {"admin": True}, "another's nbf": {"nbf": 1}, "no iat": {"iat": None}, "no anc": {"anc": None},
            "an empty scope": {"scope": ""}, "unsorted scopes": {"scope": "b a"}, "scopes twice": {"scope": "a a"}, "a list of scopes": {"scope": ["a"]},
            "no audience": {"aud": []}, "an audience with a space": {"aud": "https://a b"}, "too many": {"aud": ["a"] * 65},
            "another session": {"sid": new_id("ses_")}, "no id": {"sid": "ses_x"}, "another's jti": {"jti": new_id("")},
            "without its agent": {"anc": [session, credential]}, "without its session": {"anc": [agent, credential]},
            "an agent that is not in anc": {"sub": "ghost", "client_id": "ghost"}, "an odd generation": {"anc": [session, agent.replace("#", "#0")]},
            "an unknown handle": {"anc": [session, agent, "xyz_1"]}, "too many handles": {"anc": [session, agent] + [credential] * 15},
            "a user without a delegation": {"anc": [session, agent, "usr_support-triage-agent#1"]},
            "another actor": {"act": {"sub": "ghost"}}, "act null": {"act": 0}, "cnf empty": {"cnf": {}}, "cnf of another kind": {"cnf": {"x5t#S256": signer.kid}},
            "an unknown type": {"agent_type": "root"}, "a client_id of another": {"client_id": "ghost"}, "iss a number": {"iss": 7}, "iss too long": {"iss": "i" * 257},
        }.items():  # fmt: skip
            hostile["claims: " + name] = signer.token(**changes)
        for name, token in hostile.items():
            with self.subTest(name):
                e = self.refused("malformed", validator.validate, token)
                self.assertLess(len(str(e)), 400, "nobody fills logs by it")


class Revocations(Case):
    def test_any_handle_kills(self):
        signer = Signer()
        node = self.node(signer)
        validator = self.ready(node)
        for i in range(4):
            token = signer.token(anc=None)  # of no use: only to have the same shape below
            said = claims(sub=f"agent-{i}", client_id=f"agent-{i}")
            said["anc"][1] = f"agt_agent-{i}#7"
            token = signer.sign(signer.header, said)
            handle = validator.validate(token).handles[i]
            # With names, as nodes of the first release send them, and hashed, as it was asked for.
            hidden = "sha256_" + b64(hashlib.sha256(handle.encode()).digest()) if i == 1 else handle
            node.commit("ses_other", hidden)
            eventually(self, "it is refused", lambda: reason(validator, token) == "revoked")
            self.assertEqual(self.refused("revoked", validator.validate, token).handle, handle)
        stream = next(asked for asked in node.asked if asked.path.endswith("/stream"))
        self.assertEqual(stream.headers["x-deputy-handles"], "hashed", "names are not wanted")
        self.assertNotIn("x-deputy-index", stream.headers)

    def test_what_was_denied_and_never_committed_is_forgotten(self):
        signer = Signer()
        node = self.node(signer)
        validator = self.ready(node)
        token = signer.token()
        node.tell(event("deny", 0, entries=[entry("agt_support-triage-agent#7", 1.5, provisional=True)]))
        eventually(self, "it is refused", lambda: reason(validator, token) == "revoked")
        eventually(self, "it is forgotten", lambda: reason(validator, token) == "")

    def test_what_was_revoked_before(self):
        signer = Signer()
        node = self.node(signer)
        node.commit("agt_support-triage-agent#7")
        self.refused("revoked", self.ready(node).validate, signer.token())

    def test_only_nodes_say_what_is_forgotten(self):
        signer = Signer()
        node = self.node(signer)
        over = entry("agt_support-triage-agent#7", -3600)
        node.entries = [over]
        validator = self.ready(node)
        self.refused("revoked", validator.validate, signer.token())  # this machine's clock has no say
        node.tell(event("purge", 11, index=11, before=over["expires_at"]))
        eventually(self, "it is forgotten", lambda: validator.state().handles == 0)

    def test_the_set(self):
        from deputy._revoked import Revoked

        handles = Revoked()
        handles.add("ses_a", 120_000, True)
        handles.add("ses_a", 60_000, False)
        handles.add("ses_a", 180_000, True)  # what is final stays so
        handles.add("ses_a", 90_000, False)  # the later time counts
        handles.add("x" * 400, 1, False)
        self.assertEqual(len(handles), 1)
        handles.purge_provisional(1 << 50)
        handles.purge(89_999)
        self.assertTrue(handles.any(("ses_a",)))
        handles.purge(90_000)
        self.assertFalse(handles.any(("ses_a",)))
        self.assertEqual((len(handles), handles._by_minute), (0, {}))


class Freshness(Case):
    def test_one_that_does_not_run_knows_nothing(self):
        signer = Signer()
        node = self.node(signer)
        validator = deputy.Validator(AUDIENCE, deputy.Client(node.url, "dpt_runtime"))
        token = signer.token()
        with self.assertRaisesRegex(deputy.NotFresh, "does not run"):
            validator.validate(token)
        self.assertFalse(validator.state().fresh)
        with validator:
            validator.start()  # which changes nothing
            validator.validate(token)  # which waits for what it has to learn first
            self.assertTrue(validator.state().fresh)
        with self.assertRaisesRegex(deputy.NotFresh, "does not run"):
            validator.validate(token)
        with validator:
            validator.validate(token)
        self.assertEqual([t for t in threading.enumerate() if t.name == "deputy-validator"], [])

    def test_a_paused_process_fails_closed_at_once(self):
        signer, boot = Signer(), Boot()
        node = self.node(signer)
        node.valid = 4.0
        validator = self.ready(node, boot=boot)
        token = signer.token()
        validator.validate(token)
        node.valid = 0  # so that no lease is won while the test looks
        asked = node.count("/lease")
        eventually(self, "a question that was in vain", lambda: node.count("/lease") > asked + 1)
        validator.validate(token)  # the lease that it holds goes on
        boot.ahead += 4.0
        with self.assertRaisesRegex(deputy.NotFresh, "cannot check tokens"):
            validator.validate(token)
        self.assertFalse(validator.state().fresh)
        node.valid = 10.0
        validator.ready()
        validator.validate(token)

    def test_a_lease_is_counted_from_the_question(self):
        signer, boot = Signer(), Boot()
        node = self.node(signer)

        def late():
            boot.ahead += 9.0

        node.on_lease = late
        validator = self.ready(node, boot=boot)
        self.assertLessEqual(validator.state().remaining, 1.0)

        def too_late():
            boot.ahead += 10.0

        node.on_lease = too_late
        eventually(self, "leases that are over when they come", lambda: not validator.state().fresh)

    def test_an_answer_to_another_question_is_no_lease(self):
        node = self.node(Signer())
        node.request_id = "an-earlier-one"
        with self.assertRaisesRegex(deputy.NotFresh, "another question"):
            self.start(node).ready(0.5)

    def test_a_clock_that_is_behind_holds_no_lease(self):
        node = self.node(Signer())
        with self.assertRaisesRegex(deputy.NotFresh, "set it by NTP"):
            self.start(node, now=lambda: time.time() - 3).ready(0.5)
        # Ahead, it refuses too much, but accepts nothing that it should not.
        self.ready(node, now=lambda: time.time() + 3)

    def test_a_lease_is_good_only_with_what_it_names(self):
        signer = Signer()
        node = self.node(signer)
        node.valid = 0.4
        validator = self.ready(node)
        token = signer.token()
        # Something is committed, and the stream keeps it back.
        node.silent, node.index = True, 11
        committed = time.monotonic()
        eventually(self, "it fails closed", lambda: reason(validator, token) is None)
        self.assertLess(time.monotonic() - committed, 0.4 + 1)
        eventually(self, "it gives the stream up for another one", lambda: len(node.since) > 1)
        node.applied, node.silent = 11, False
        validator.ready()

    def test_a_stream_that_says_nothing_is_given_up(self):
        signer = Signer()
        silent, other = self.node(signer), self.node(signer)
        silent.silent = True
        validator = self.ready(silent, other)
        self.assertEqual(validator.state().node, silent.url)
        eventually(self, "another node is followed", lambda: validator.state().node == other.url)
        self.assertEqual(other.since[0], "10", "from where it was")
        self.assertTrue(validator.state().fresh)

    def test_a_stream_goes_on_from_where_it_was(self):
        signer = Signer()
        node = self.node(signer)
        validator = self.ready(node)
        node.commit("ses_a")
        eventually(self, "the commit", lambda: validator.state().index == 11)
        node.hang_up()
        eventually(self, "another stream", lambda: len(node.since) == 2 and validator.state().node)
        self.assertEqual(node.since, ["", "11"])
        node.commit("agt_support-triage-agent#7")
        eventually(self, "what is new", lambda: reason(validator, signer.token()) == "revoked")

    def test_another_log_begins_anew(self):
        old, new = Signer(), Signer()
        node = self.node(old)
        node.valid = 1.0
        validator = self.ready(node)
        validator.validate(old.token())
        node.entries = [entry("agt_support-triage-agent#8")]
        node.keys, node.index, node.applied, node.log = [new.jwk], 5, 5, "clu_1.gh"
        eventually(self, "leases by the new log are none", lambda: not validator.state().fresh)
        node.hang_up()
        eventually(self, "it has begun anew", lambda: validator.state().index == 5 and validator.state().fresh)
        self.assertNotEqual(reason(validator, old.token()), "", "its key is none of the new cluster's")
        validator.validate(new.token())
        said = claims()
        said["anc"][1] = "agt_support-triage-agent#8"
        self.refused("revoked", validator.validate, new.sign(new.header, said))

    def test_it_says_why(self):
        node = self.node(Signer())
        node.refuse = 403
        validator = self.start(node)
        eventually(self, "a reason", lambda: "forbidden" in validator.state().reason)
        node.refuse = 0
        validator.ready()  # what was refused is tried again
        self.assertEqual(validator.state().reason, "")
        gone = self.start(nobody())
        with self.assertRaisesRegex(deputy.NotFresh, "did not answer"):
            gone.ready(0.3)

    def test_odd_streams_are_given_up_and_tried_again(self):
        signer = Signer()
        node = self.node(signer)
        validator = self.ready(node)
        for text in (
            "event: commit\ndata: {\n\n",
            "event: commit\ndata: []\n\n",
            "id: -1\n\n",
            event("commit", 12, entries=[{"handle": "ses_a"}]),
            event("end", 0, code="behind", detail="too slow"),
            "data: " + "x" * (_follower.MAX_LINE + 100),
        ):
            streams = len(node.since)
            eventually(self, "it is followed", lambda: validator.state().node)
            with node._following:
                del node.streams[:-1]
            node.tell(text)
            eventually(self, f"another stream after {text[:40]!r}", lambda: len(node.since) > streams)
        validator.ready()
        validator.validate(signer.token())


class Keys(Case):
    def test_the_key_of_a_new_node_is_asked_for(self):
        first, second = Signer(), Signer("ES256")
        node = self.node(first)
        validator = self.ready(node)
        node.publish(second)
        token = second.token()
        eventually(self, "the keys may be asked for again", lambda: reason(validator, token) == "")
        # Whoever makes keys up doesn't have them asked for without end.
        before, began = node.count("/jwks.json"), time.monotonic()
        made = Signer()
        for _ in range(200):
            self.assertNotEqual(reason(validator, made.token()), "")
            validator.validate(token)
        self.assertLessEqual(node.count("/jwks.json") - before, int(time.monotonic() - began) + 2)

    def test_an_unknown_key_is_no_verdict_where_keys_cannot_be_asked_for(self):
        node = self.node(Signer())
        validator = self.ready(node)
        node.stale_keys = True
        stranger = Signer()
        for _ in range(3):
            self.assertIsNone(reason(validator, stranger.token()))
        with self.assertRaises(deputy.NotFresh):
            validator.validate(stranger.token(), timeout=0)

    def test_keys_are_asked_for_by_their_tag(self):
        signer = Signer()
        node = self.node(signer)
        validator = self.ready(node, issuer=ISSUER)
        self.assertEqual(node.count("/oauth-authorization-server"), 0, "the issuer is configured")
        made = Signer()
        eventually(self, "they are asked for again", lambda: reason(validator, made.token()) and node.unchanged)
        validator.validate(signer.token())
        other = self.ready(node, issuer="https://another.example.com")
        self.refused("issuer", other.validate, signer.token())


class Options(Case):
    def test_they_are_checked(self):
        client = deputy.Client("a", "dpt_x")
        for options, error in (
            ({"audience": ""}, ValueError),
            ({"leeway": 61}, ValueError),
            ({"leeway": -1}, ValueError),
            ({"urls": "https://a"}, TypeError),
            ({"client": deputy.Client("a")}, deputy.ConfigurationError),
        ):
            with self.subTest(options), self.assertRaises(error):
                deputy.Validator(**{"audience": AUDIENCE, "client": client, **options})
        deputy.Validator(AUDIENCE, deputy.Client("a"), credentials=deputy.Credentials("zendesk", "dps_x"))

    def test_leeway(self):
        signer = Signer()
        node = self.node(signer)
        now = int(time.time())
        token = signer.token(iat=now - 100, exp=now - 10)
        self.refused("expired", self.ready(node).validate, token)
        self.ready(node, leeway=60).validate(token)


class Possession(Case):
    BASE = "https://api.example.com/zendesk"
    URL = BASE + "/tickets/7"

    def setUp(self):
        self.signer, self.owner, self.thief = Signer(), Signer("ES256"), Signer()
        began = time.time()
        self.clock = began
        self.validator = self.ready(self.node(self.signer), urls=[self.BASE + "/"], now=lambda: self.clock)
        self.clock = began + 2  # a proof has whole seconds, and must not be from before the validator's start
        self.bound = self.signer.token(cnf={"jkt": self.owner.kid})

    def show(self, scheme, token, *proofs, method="GET", path="/tickets/7?full=true"):
        headers = [("Authorization", f"{scheme} {token}"), *(("DPoP", proof) for proof in proofs)]
        return self.validator.validate_request(method, path.partition("?")[0], headers)

    def prove(self, key=None, method="GET", url=URL, token=None, at=None, **changes):
        return (key or self.owner).proof(method, url, token or self.bound, at or self.clock, **changes)

    def test_a_stolen_token_is_worth_nothing(self):
        good, plain = self.prove(), self.signer.token()
        self.assertEqual(self.show("DPoP", self.bound, good).confirmation, self.owner.kid)
        self.show("bearer", plain)
        self.refused("proof", self.validator.validate, self.bound)
        for name, shown in {
            "seen before": ("DPoP", self.bound, good),
            "without a proof": ("DPoP", self.bound),
            "with two": ("DPoP", self.bound, self.prove(), self.prove()),
            "as a bearer": ("Bearer", self.bound, self.prove()),
            "by another key": ("DPoP", self.bound, self.prove(self.thief)),
            "for another method": ("DPoP", self.bound, self.prove(method="POST")),
            "for another URL": ("DPoP", self.bound, self.prove(url=self.BASE + "/tickets/8")),
            "for another host": ("DPoP", self.bound, self.prove(url="https://other.example.com/zendesk/tickets/7")),
            "for another token": ("DPoP", self.bound, self.prove(token=plain)),
            "from long ago": ("DPoP", self.bound, self.prove(at=self.clock - 3600)),
            "from the future": ("DPoP", self.bound, self.prove(at=self.clock + 3600)),
            "from before the start": ("DPoP", self.bound, self.prove(at=self.clock - 10)),
            "a bearer's with a proof": ("DPoP", plain, self.prove(token=plain)),
            "no proof at all": ("DPoP", self.bound, "nope"),
        }.items():
            with self.subTest(name):
                self.refused("proof", self.show, *shown)

    def test_a_request_must_show_one_token(self):
        validate, token = self.validator.validate_request, self.signer.token()
        for name, headers in {
            "none": {},
            "two": [("authorization", f"Bearer {token}"), ("Authorization", f"Bearer {token}")],
            "another scheme": {"Authorization": "Basic x"},
            "no token": {"Authorization": "Bearer "},
            "no scheme": {"Authorization": token},
        }.items():
            with self.subTest(name):
                self.refused("missing", validate, "GET", "/", headers)
        validate("GET", "/", {"authorization": f"bearer {token}"})

    def test_without_urls_no_proof_can_be_for_them(self):
        self.validator._urls = []
        self.assertIn("urls", str(self.refused("proof", self.show, "DPoP", self.bound, self.prove())))

    def test_proofs_that_cannot_be_remembered_are_no_fault_of_the_caller(self):
        self.addCleanup(setattr, _proofs, "MAX_REMEMBERED", _proofs.MAX_REMEMBERED)
        _proofs.MAX_REMEMBERED = 1
        self.show("DPoP", self.bound, self.prove())
        with self.assertRaises(deputy.NotFresh):
            self.show("DPoP", self.bound, self.prove())
        self.clock += 180
        self.show("DPoP", self.bound, self.prove())

    def test_urls_are_compared_as_they_are_meant(self):
        same = _proofs.same_target
        for a, b in (
            ("HTTPS://API.example.com:443/a?x#y", "https://api.example.com/a"),
            ("https://a.example.com", "https://a.example.com/"),
            ("https://a.example.com/x/./../%61%2f", "https://a.example.com/a%2F"),
            ("http://[::0001]:80/", "http://[::1]"),
        ):
            self.assertTrue(same(a, [b]), (a, b))
        for a, b in (
            ("https://a.example.com/a", "https://a.example.com/A"),
            ("http://a.example.com/", "https://a.example.com/"),
            ("https://a.example.com/a%2Fb", "https://a.example.com/a/b"),
            ("https://me@a.example.com/", "https://a.example.com/"),
            ("https://a.example.com\\/", "https://a.example.com/"),
            ("https://a.example.com:0443/", "https://a.example.com/"),
            ("https://a.example.com/%zz", "https://a.example.com/%zz?"),
        ):
            self.assertFalse(same(a, [b]), (a, b))


class Asynchronous(Case):
    def test_the_validator_for_asyncio(self):
        signer = Signer()
        node = self.node(signer)
        validator = deputy.AsyncValidator(AUDIENCE, deputy.AsyncClient(node.url, "dpt_runtime"))

        async def use():
            async with validator:
                await validator.ready()
                token = signer.token()
                self.assertEqual((await validator.validate(token)).client_id, "support-triage-agent")
                await validator.validate_request("GET", "/", {"Authorization": f"Bearer {token}"})
                await validator.validate_shown(deputy.Shown("Bearer", token))
                # A call that waits for keys can be called off, and takes the answer from no other.
                node.stale_keys = True
                stranger = Signer()
                calls = [asyncio.ensure_future(validator.validate(stranger.token())) for _ in range(20)]
                await asyncio.sleep(0)
                calls[0].cancel()
                ended = await asyncio.gather(*calls, return_exceptions=True)
                self.assertIsInstance(ended[0], asyncio.CancelledError)
                self.assertEqual({type(e) for e in ended[1:]}, {deputy.NotFresh})
                node.commit("agt_support-triage-agent#7")
                while True:
                    try:
                        await validator.validate(token)
                    except deputy.TokenError as e:
                        self.assertEqual(e.reason, "revoked")
                        break
                    await asyncio.sleep(0.01)
            with self.assertRaises(deputy.NotFresh):
                await validator.validate(token)

        asyncio.run(use())

    def test_a_busy_event_loop_does_not_end_the_lease(self):
        signer = Signer()
        node = self.node(signer)
        node.valid = 0.5

        async def use():
            async with deputy.AsyncValidator(AUDIENCE, deputy.Client(node.url, "dpt_runtime")) as validator:
                await validator.ready()
                time.sleep(1.0)
                await validator.validate(signer.token())

        asyncio.run(use())


class Ends(Case):
    def test_a_validator_that_nobody_closes_ends_with_its_last_use(self):
        node = self.node(Signer())
        validator = deputy.Validator(AUDIENCE, deputy.Client(node.url, "dpt_x"))
        validator.start()
        validator.ready()
        thread = validator._follower._thread
        del validator
        gc.collect()
        thread.join(30)
        self.assertFalse(thread.is_alive())


@unittest.skipUnless(hasattr(os, "fork"), "there is no fork here")
class Forks(Case):
    def test_a_child_follows_by_itself(self):
        signer = Signer()
        node = self.node(signer)
        validator = self.ready(node)
        token = signer.token()
        read, write = os.pipe()
        with warnings.catch_warnings():
            warnings.simplefilter("ignore", DeprecationWarning)  # Python 3.12 warns of threads, which is what this is about
            child = os.fork()
        if child == 0:
            try:
                os.write(write, (validator.validate(token).session_id + " " + str(validator.state().fresh)).encode())
            except BaseException as e:
                os.write(write, repr(e).encode())
            finally:
                os._exit(0)
        os.close(write)
        with open(read, encoding="utf-8") as answer:
            self.assertEqual(answer.read(), validator.validate(token).session_id + " True")
        os.waitpid(child, 0)


if __name__ == "__main__":
    unittest.main()
