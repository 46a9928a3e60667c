"""How a program finds the private node of its job. `reporters/private_node` starts and stops that node."""

# This folder has the alias files of the modules that have moved.
__path__.append(__path__[0].removesuffix("client/private_node") + "upgrade/client/private_node")
