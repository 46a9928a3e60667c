// `node --import` starts the SDK with its defaults.
import * as Sentry from "@sentry/node";

Sentry.init();
