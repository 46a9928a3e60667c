"""The commands that decide about errors. Begin with `decisions`: mute, unmute, forget and refile."""
