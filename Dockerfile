# A node in a container: see docs/reference/install.md.
FROM python:3.15-slim AS build
COPY . /src
RUN sh /src/tools/venv.sh python3 /opt/error-aggregator

FROM python:3.15-slim
COPY --from=build /opt/error-aggregator /opt/error-aggregator
COPY configs/error-aggregator.toml /etc/error-aggregator/config.toml
# Podman gives an empty volume to the account of the next container that mounts it, so the spool contains a file.
RUN groupadd --system --gid 970 error-aggregator \
    && useradd --system --uid 970 --gid 970 --home-dir /var/lib/error-aggregator error-aggregator \
    && install -d -o 970 -g 970 -m 0700 /var/lib/error-aggregator \
    && install -d -o 970 -g 970 -m 0755 /run/error-aggregator \
    && install -d -o 970 -g 970 -m 3733 /var/spool/error-aggregator \
    && install -o 970 -g 970 -m 0600 /dev/null /var/spool/error-aggregator/.keep \
    && chown -R 970:970 /etc/error-aggregator
ENV PATH=/opt/error-aggregator/bin:$PATH
USER 970:970
VOLUME /etc/error-aggregator /var/lib/error-aggregator /var/spool/error-aggregator /run/error-aggregator
EXPOSE 4718
CMD ["aggregator", "node"]
