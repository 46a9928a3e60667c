import reporter
from loguru import logger

for error in (KeyError("caption"), OSError(28, "No space left on device")):
    logger.error("the step has failed: {}", error)
