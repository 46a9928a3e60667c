"""The network of libp2p."""
