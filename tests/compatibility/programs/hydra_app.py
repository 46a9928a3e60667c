import hydra
import reporter


@hydra.main(version_base=None)
def train(settings):
    return settings.rate


train()
