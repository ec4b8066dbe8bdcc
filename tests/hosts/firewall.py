"""Lose packets between hosts, with nftables."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import ExitStack, contextmanager

from tests.hosts.network import ADDRESSES, run

KAFKA_COMMIT = "@ih,0,16 0 @ih,32,16 26"
"""A short request with the API key of EndTxn. ``@ih`` takes the offset and length of bits in TCP's payload."""
POSTGRES_COMMIT = f"@ih,0,8 {ord('Q')} @ih,40,48 0x{b'COMMIT'.hex()}"

Lost = Callable[[], int]
"""Tells how many packets a fault has dropped so far."""


@contextmanager
def one_way(senders: Sequence[str], receivers: Sequence[str]) -> Iterator[Lost]:
    """Drop packets where they arrive, so that their sender gets no error."""
    rule = f"ip saddr {_addresses(senders)} counter drop"
    with ExitStack() as healing:
        for host in receivers:
            _nft(host, f"table ip cut {{ chain arriving {{ type filter hook input priority 0; {rule}; }}; }}")
            healing.callback(_nft, host, "delete table ip cut")
        yield lambda: _counted(receivers, "cut")


@contextmanager
def cut(some: Sequence[str], others: Sequence[str]) -> Iterator[Lost]:
    """Drop the packets of both directions."""
    with one_way(some, others) as there, one_way(others, some) as back:
        yield lambda: there() + back()


@contextmanager
def lost_answers(clients: Sequence[str], servers: Sequence[str], request: str) -> Iterator[Lost]:
    """Let a kind of request through, and drop all that its connection receives from then on. Counts the answers.

    Afterwards these connections are reset. Otherwise TCP would deliver the answers after all.
    """
    sent, received = "ip daddr . tcp sport", "ip saddr . tcp dport"
    rules = f"""table ip answers
        flush table ip answers
        table ip answers {{
            set deaf {{ type ipv4_addr . inet_service; flags dynamic, timeout; timeout 5m; }}
            chain leaving {{
                type filter hook output priority 0
                ip daddr {_addresses(servers)} meta l4proto tcp {request} update @deaf {{ {sent} }}
            }}
            chain arriving {{
                type filter hook input priority 0
                {received} @deaf tcp flags & psh == psh counter
                {received} @deaf tcp flags & rst == 0 drop
            }}
        }}
        flush set ip answers deaf"""
    reset = f"flush chain ip answers leaving; add rule ip answers leaving {sent} @deaf reject with tcp reset"
    with ExitStack() as healing:
        for host in clients:
            _nft(host, rules)
            healing.callback(_nft, host, reset)
        yield lambda: _counted(clients, "answers")


def _addresses(hosts: Iterable[str]) -> str:
    return f"{{ {', '.join(ADDRESSES[host] for host in hosts)} }}"


def _counted(hosts: Iterable[str], table: str) -> int:
    rules = "".join(_nft(host, f"list table ip {table}") for host in hosts)
    return sum(map(int, re.findall(r"counter packets (\d+)", rules)))


def _nft(host: str, commands: str) -> str:
    return run("nsenter", f"--net=/run/netns/{host}", "nft", "-f", "-", stdin=commands + "\n")
