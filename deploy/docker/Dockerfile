# stint on Debian, with the packages that your jobs need:
#
#   docker build --build-arg PACKAGES='postgresql-client rsync' -t stint-jobs .
ARG STINT=stint:latest
ARG DEBIAN=debian:bookworm-slim
FROM ${STINT} AS released

FROM ${DEBIAN}
ARG PACKAGES
# hadolint ignore=DL3008,SC2086
RUN apt-get update \
    && DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends ca-certificates ${PACKAGES} \
    && rm -rf /var/lib/apt/lists/* \
    && groupadd --gid 10001 stint \
    && useradd --no-log-init --no-create-home --uid 10001 --gid 10001 --home-dir /var/lib/stint stint \
    && install -d -o stint -g stint -m 0700 /var/lib/stint
COPY --from=released /usr/local /usr/local
USER 10001:10001
WORKDIR /var/lib/stint
ENV STINT_CONFIG=/etc/stint/stint.toml
STOPSIGNAL SIGTERM
ENTRYPOINT ["tini", "-s", "--", "stint"]
CMD ["serve"]
