"""Holds the validator to what the Go packages ``tokens`` and ``proofs`` say of good and of hostile tokens.

It reads {"jwk", "issuer", "audience", "tokens": [{"Name", "Token", "Reason"}], "proofs": […], "method", "url", "token", "now"}
and prints a line for each that it judges otherwise. The reason of a good one is empty.
"""

import json
import sys

import deputy
from deputy import _proofs
from tests.cluster import Followed

plan = json.load(sys.stdin)


def judged(case):
    try:
        validator.validate(case["Token"])
        return ""
    except deputy.TokenError as e:
        assert len(str(e)) < 400, e
        return e.reason


def proved(case):
    try:
        header = json.loads(_proofs.decode(case["Token"].partition(".")[0]))
        thumbprint = _proofs._key(header["jwk"]).thumbprint
    except (ValueError, KeyError, TypeError, AttributeError, RecursionError, _proofs.Refused):
        thumbprint = ""
    rules = _proofs.Rules(plan["method"], [plan["url"]], plan["token"], thumbprint, 0)
    try:
        _proofs.verify(case["Token"], rules, _proofs.Replay(), plan["now"])
        return ""
    except _proofs.Refused as e:
        return str(e)


async def asked():
    """Says that the nodes have no other keys, which they are asked for once a second at most."""
    return ""


with Followed() as node:
    node.keys = [plan["jwk"]]
    client = deputy.Client(node.url, "dpt_x")
    with deputy.Validator(plan["audience"], client, issuer=plan["issuer"]) as validator:
        validator.ready()
        validator._follower.refresh_keys = asked
        for case in plan["tokens"]:
            found = judged(case)
            if found != case["Reason"]:
                print(f"token {case['Name']}: {found!r}, and to Go {case['Reason']!r}: {case['Token'][:200]}")
        for case in plan["proofs"]:
            found = proved(case)
            if bool(found) != bool(case["Reason"]):
                print(f"proof {case['Name']}: {found!r}, and to Go {case['Reason']!r}")
print("done", len(plan["tokens"]), len(plan["proofs"]))
