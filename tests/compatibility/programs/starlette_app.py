import reporter
from starlette.applications import Starlette
from starlette.exceptions import HTTPException
from starlette.responses import PlainTextResponse
from starlette.routing import Route


async def home(request):
    reporter.log_customer()
    return PlainTextResponse("fine")


async def order(request):
    reporter.log_order()
    raise LookupError("no such order")


async def forbidden(request):
    raise HTTPException(403)


async def busy(request):
    raise HTTPException(503)


app = Starlette(
    routes=[
        Route("/", home),
        Route("/orders/{number:int}", order),
        Route("/forbidden", forbidden),
        Route("/busy", busy),
    ]
)
