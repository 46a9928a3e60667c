"""Whether an IP address belongs to the internet, to a private network, or to this machine and its cloud."""

from collections.abc import Iterable
from enum import Enum, auto
from ipaddress import IPv4Address, IPv6Address, ip_address, ip_interface, ip_network

_LOOPBACK = ("0.0.0.0/8", "127.0.0.0/8", "::/96")
_LINK_LOCAL_AND_MULTICAST = ("169.254.0.0/16", "224.0.0.0/4", "fe80::/10", "ff00::/8")
# Most clouds give out credentials at a link-local address. Alibaba, Azure, Oracle, AWS and Google also use these.
_METADATA = ("100.100.100.200", "168.63.129.16", "192.0.0.0/24", "fd00:ec2::/32", "fd20:ce::254")
_LOCAL = tuple(map(ip_network, (*_LOOPBACK, *_LINK_LOCAL_AND_MULTICAST, *_METADATA)))
_NAT64 = ip_network("64:ff9b::/96")
_IPV6_INTERNET = ip_network("2000::/3")


class Zone(Enum):
    PUBLIC = auto()
    PRIVATE = auto()
    LOCAL = auto()  # This zone has the machine itself, link-local addresses and a cloud's metadata.


def find_zone(text: str, interfaces: Iterable[str]) -> Zone:
    """`interfaces` has this machine's addresses with their prefix lengths, such as `10.0.0.7/24`.

    The machine's own subnets count as private, even if their addresses are public ones.
    """
    address, own = _unwrap(ip_address(text)), list(map(ip_interface, interfaces))
    if any(address in each for each in _LOCAL) or any(address == each.ip for each in own):
        return Zone.LOCAL
    if not address.is_global or any(address in each.network for each in own):
        return Zone.PRIVATE
    return Zone.PUBLIC if address.version == 4 or address in _IPV6_INTERNET else Zone.PRIVATE


def _unwrap(address: IPv4Address | IPv6Address) -> IPv4Address | IPv6Address:
    """An IPv6 address such as `::ffff:127.0.0.1` leads to the IPv4 address inside it."""
    if isinstance(address, IPv4Address):
        return address
    if address in _NAT64:
        return IPv4Address(address.packed[-4:])
    return address.ipv4_mapped or address.sixtofour or address
