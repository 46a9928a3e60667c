"""Leaves the files of a Python package as an installer would."""


def install_package(root, name_and_version, files, requires=()):
    about = f"{name_and_version}.dist-info"
    headers = "".join(f"Requires-Dist: {each}\n" for each in requires)
    files = files | {f"{about}/METADATA": f"Metadata-Version: 2.1\n{headers}\nRequires-Dist: linter\n"}
    files[f"{about}/RECORD"] = "".join(f"{path},,\n" for path in files)
    for path, text in files.items():
        (root / path).parent.mkdir(parents=True, exist_ok=True)
        (root / path).write_text(text)
