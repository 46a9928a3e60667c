import contextlib
import os

os.environ["GRADIO_ANALYTICS_ENABLED"] = "False"

import reporter
import gradio
import gradio_client


def describe(picture):
    if not picture:
        raise gradio.Error("choose a picture first")
    return {}[picture]


page = gradio.Interface(describe, "text", "text", api_name="describe", flagging_mode="never")
_, address, _ = page.launch(
    server_name="127.0.0.1", server_port=int(os.environ["PORT"]), prevent_thread_lock=True
)
client = gradio_client.Client(address)
for picture in ("", "", "heron"):
    with contextlib.suppress(Exception):
        client.predict(picture, api_name="/describe")
page.close()
