#!/bin/sh
# Starts the browser in $CHROMIUM without the drop-down lists of its address bar. Even a headless Chromium loads them as
# two web pages in each new window, which costs more than most tests do.
#
# Chromium obeys only the last --disable-features, so this script extends Playwright's option instead of adding another.
for argument; do
    shift
    case $argument in
        --disable-features=*) argument=$argument,WebUIOmniboxPopup,WebUIOmniboxAimPopup,SpareRendererForSitePerProcess ;;
    esac
    set -- "$@" "$argument"
done
exec "$CHROMIUM" "$@"
