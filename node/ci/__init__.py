"""The CI watch in a running node. `aggregator/ci` decides.

Begin with `service`. `actions` and `refs` call GitHub, and `patterns` reads the operator's file. The core does not
import this folder: its lists name `actions`, `api`, `cli`, `doctor` and `doctor_live`.
"""
