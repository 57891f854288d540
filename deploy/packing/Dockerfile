# The image for replicas, workers and the command line. deploy/packing/image makes root.tar.
FROM scratch
ADD root.tar /
ARG VERSION
ARG COMMIT
LABEL org.opencontainers.image.title=stint org.opencontainers.image.version=$VERSION \
      org.opencontainers.image.revision=$COMMIT
USER 10001:10001
WORKDIR /var/lib/stint
# /tmp is a volume too, so that --read-only needs no other options.
VOLUME /var/lib/stint /tmp
ENV STINT_CONFIG=/etc/stint/stint.toml
EXPOSE 7400 7500
# SIGTERM stops gracefully. Set the stop timeout above `finish_limit` plus `drain_limit`.
STOPSIGNAL SIGTERM
HEALTHCHECK --interval=5s --timeout=5s --start-period=5m CMD ["stint", "health"]
ENTRYPOINT ["tini", "-s", "--", "stint"]
CMD ["serve"]
