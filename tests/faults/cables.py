"""Network faults: cables that are pulled, work in one direction only, lose packets or are slow."""

from tests.faults.scene import TAKEOVER_AGE, Scene


async def partition(scene: Scene, with_shared_bug: bool = False) -> None:
    """Cut the fleet into two sides for longer than the takeover age. Each side elects a filer and files."""
    order = scene.draw.sample(scene.names, len(scene.names))
    size = scene.draw.randrange(1, len(order))
    scene.wires.cut(order[:size], order[size:])
    if with_shared_bug:
        scene.report_shared_bug(order[0], order[-1])
    await scene.while_(TAKEOVER_AGE, 3.0 * TAKEOVER_AGE)
    scene.wires.heal()


async def partition_callers(scene: Scene) -> None:
    """During a partition, each side also sees different callers of one faulty function."""
    await partition(scene, with_shared_bug=True)


async def flap(scene: Scene) -> None:
    """Cut and repair the network again and again, each time in another place."""
    for _ in range(4):
        order = scene.draw.sample(scene.names, len(scene.names))
        scene.wires.cut(order[:1], order[1:])
        await scene.while_(0.5, 2.5)
        scene.wires.heal()
        await scene.while_(0.0, 2.0)


async def asymmetric(scene: Scene) -> None:
    """One node receives nothing from one other node, or from all. They still receive its messages."""
    one, *others = scene.draw.sample(scene.names, len(scene.names))
    scene.wires.deafen(one, *others[: scene.draw.randint(1, len(others))])
    await scene.while_(TAKEOVER_AGE, 3.0 * TAKEOVER_AGE)
    scene.wires.heal()


async def unplug(scene: Scene) -> None:
    """Disconnect the filer from all nodes and GitHub for a while."""
    await scene.while_(0.0, 4.0)
    scene.namespaces.unplug((await scene.filer()).name)
    await scene.while_(TAKEOVER_AGE, 3.0 * TAKEOVER_AGE)
    scene.wires.heal()


async def lose_packets(scene: Scene) -> None:
    """Drop one packet in ten between nodes, and kill the filer meanwhile."""
    scene.namespaces.lose(10)
    await scene.while_(2.0, 6.0)
    node = await scene.filer()
    node.kill()
    await scene.fleet.start(node.name)
    await scene.filed()


async def delay(scene: Scene) -> None:
    """Delay all traffic between nodes by up to half a second."""
    scene.cables.delay = scene.draw.uniform(0.1, 0.5)
    await scene.while_(TAKEOVER_AGE, 2.0 * TAKEOVER_AGE)
