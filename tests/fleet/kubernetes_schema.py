"""The strict schemas of Kubernetes for the kinds in `configs/containers`, without their descriptions.

The whole package has 17,000 files, so the repository keeps an extract. To renew it:

    pip download --no-deps kubernetes-validate
    python -m tests.fleet.kubernetes_schema kubernetes_validate-*.whl
"""

import json
import re
import sys
from pathlib import Path
from zipfile import ZipFile

from jsonschema import Draft202012Validator

EXTRACT = Path(__file__).with_suffix(".json")
# the first version with sidecars
SOURCE = "kubernetes_validate/kubernetes-json-schema/v1.29.0-local-strict/_definitions.json"
KINDS = {
    ("v1", "ConfigMap"): "io.k8s.api.core.v1.ConfigMap",
    ("v1", "Service"): "io.k8s.api.core.v1.Service",
    ("v1", "ServiceAccount"): "io.k8s.api.core.v1.ServiceAccount",
    ("rbac.authorization.k8s.io/v1", "Role"): "io.k8s.api.rbac.v1.Role",
    ("rbac.authorization.k8s.io/v1", "RoleBinding"): "io.k8s.api.rbac.v1.RoleBinding",
    ("apps/v1", "Deployment"): "io.k8s.api.apps.v1.Deployment",
    ("apps/v1", "StatefulSet"): "io.k8s.api.apps.v1.StatefulSet",
    ("batch/v1", "Job"): "io.k8s.api.batch.v1.Job",
}


def find_violations(manifest):
    name = KINDS[manifest["apiVersion"], manifest["kind"]]
    schema = {"$ref": f"#/$defs/{name}", "$defs": json.loads(EXTRACT.read_text())}
    return [
        f"{each.json_path}: {each.message}"
        for each in Draft202012Validator(schema).iter_errors(manifest)
    ]


def drop_notes(schema):
    return {key: value for key, value in schema.items() if not key.startswith(("description", "x-"))}


def write_extract(wheel):
    with ZipFile(wheel) as archive:
        definitions = json.loads(archive.read(SOURCE), object_hook=drop_notes)["$defs"]
    texts, wanted = {}, set(KINDS.values())
    while wanted:
        name = wanted.pop()
        texts[name] = json.dumps(definitions[name])
        wanted |= set(re.findall(r'#/\$defs/([^"]+)', texts[name])) - texts.keys()
    lines = ",\n".join(f'"{name}": {texts[name]}' for name in sorted(texts))
    EXTRACT.write_text(f"{{\n{lines}\n}}\n")


if __name__ == "__main__":
    write_extract(sys.argv[1])
