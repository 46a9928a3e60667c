"""Membership, gossip and sync."""
