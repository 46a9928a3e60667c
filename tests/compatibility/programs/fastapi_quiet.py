import logging.config

from fastapi_app import app

logging.config.dictConfig({"version": 1})  # this disables the loggers that exist, also those of uvicorn
