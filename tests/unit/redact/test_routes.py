import pytest

from aggregator.redact.routes import hide_route_secrets


@pytest.mark.parametrize(
    ("route", "path", "kept"),
    [
        ("/reset/<token>", "/shop/reset/cz8x1k", "/shop/reset/[redacted]"),
        ("reset/<uidb64>/<str:token>/", "/reset/MQ/cz8x1k/", "/reset/MQ/[redacted]/"),
        ("/hooks/{api_key}/run", "/hooks/cz8x1k/run", "/hooks/[redacted]/run"),
        ("/login/:password", "/login/plum", "/login/[redacted]"),
        ("/tokens/<name>", "/tokens/harbour", "/tokens/harbour"),
        ("/a/b/c/<id>", "/", "/"),
        ("", "/reset/cz8x1k", "/reset/cz8x1k"),
    ],
)
def test_only_a_placeholder_with_a_secret_name_loses_its_value(route, path, kept):
    assert hide_route_secrets(path, route) == kept
