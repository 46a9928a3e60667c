"""The type of an exception may look like the name of a secret, but a message follows it."""

import pytest

from aggregator.redact import REDACTED, redact_for_signature, redact_text


@pytest.mark.parametrize(
    "text",
    [
        "django.contrib.auth.models.User.DoesNotExist: User matching query does not exist.",
        "Token.DoesNotExist: Token matching query does not exist.",
        "shop.keys.ApiKey.MultipleObjectsReturned: get() returned more than one ApiKey",
        "keyring.errors.KeyringLocked: Cannot unlock the collection",
        "rest_framework.exceptions.NotAuthenticated: Authentication is needed",
        "shop.auth.Lockout: account 12 is closed",
        "shop.auth.Forbidden: 403 Client Error",
        "shop.password.TooShort: Add two letters",
        "shop.secrets.StaleSecret: Rotate it",
        "job 7 has failed: com.shop.credentials.CredentialsUnavailable: Keychain is closed",
    ],
)
def test_message_after_the_type_stays(text):
    assert redact_text(text) == redact_for_signature(text) == text


@pytest.mark.parametrize(
    ("text", "secret"),
    [
        ("auth.token: {}", "abc123"),
        ("app.password: {} was refused today", "hunter2"),
        ("app.Password: {} was refused today", "sunshine"),
        ("config.auth.ApiKey: {} was refused today", "sunshine"),
        ("config.password.Admin: {} was refused today", "sunshine"),
        ("config.secrets.Stripe: {}", "sunshine"),
        ("config.secrets.Stripe: {} was refused today", "sunshine"),
        ("config.tokens.Slack: {} was refused today", "sunshine"),
        ("config.secrets.Stripe: {} config.port: 80", "sunshine"),
        ("config.secrets.Stripe: {} was refused today", "abc123"),
        ("Secrets.Stripe: {} was refused today", "sunshine"),
        ("shop.auth.WrongPassword: {} was refused today", "sunshine"),
        ("shop.auth.TokenRevoked: {} was refused today", "abc123"),
        ("shop.auth.Locked: Login with password={}", "hunter2"),
    ],
)
def test_secret_after_a_dotted_name_goes(text, secret):
    assert redact_text(text.format(secret)) == text.format(REDACTED)
