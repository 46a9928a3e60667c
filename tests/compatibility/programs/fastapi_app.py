import reporter
from fastapi import FastAPI, HTTPException

app = FastAPI()


@app.get("/")
async def home():
    reporter.log_customer()
    return "fine"


@app.get("/orders/{number}")
async def order(number: int):
    reporter.log_order()
    raise LookupError("no such order")


@app.get("/sync/{number}")
def sync(number: int):
    reporter.log_order()
    raise LookupError("no such order")


@app.get("/forbidden")
async def forbidden():
    raise HTTPException(403)


@app.get("/busy")
async def busy():
    raise HTTPException(503)
