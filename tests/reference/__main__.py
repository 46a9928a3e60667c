from tests.reference import write_pages

for path, text in write_pages().items():
    path.write_text(text)
