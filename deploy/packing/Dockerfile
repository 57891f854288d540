# The image of a replica, of a worker, and of the command line. deploy/release builds it, and makes root.tar: the
# static programs, an init, BusyBox for jobs, certificate authorities, and the user.
FROM scratch
ADD root.tar /
ARG VERSION
ARG COMMIT
LABEL org.opencontainers.image.title=stint org.opencontainers.image.version=$VERSION \
      org.opencontainers.image.revision=$COMMIT
USER 10001:10001
WORKDIR /var/lib/stint
# /tmp too, so that --read-only needs nothing else.
VOLUME /var/lib/stint /tmp
ENV STINT_CONFIG=/etc/stint/stint.toml
EXPOSE 7400 7500
# A graceful stop: give it the time of `drain_limit`.
STOPSIGNAL SIGTERM
HEALTHCHECK --interval=5s --timeout=5s --start-period=5m CMD ["stint", "health"]
ENTRYPOINT ["tini", "-s", "--", "stint"]
CMD ["serve"]
