# The program of a release in a container: see docs/operate/containers.md.
FROM swift:6.3-bookworm AS build
RUN apt-get update && apt-get install -y --no-install-recommends dpkg-dev git libsqlite3-dev python3
WORKDIR /source
COPY . .
RUN tools/release /published && mkdir /release && tar -xzf /published/*.tar.gz --strip-components=1 -C /release

# `--build-context release=FOLDER` replaces this stage by an unpacked archive, and skips the one above.
FROM scratch AS release
COPY --from=build /release /

FROM debian:bookworm-slim
# Like /tmp, /data is open to every user, so that the container runs with any --user.
RUN apt-get update && apt-get install -y --no-install-recommends ca-certificates sqlite3 && rm -rf /var/lib/apt/lists/* && \
    install -d -o 7400 -g 0 -m 1777 /data
COPY --from=release /usr /usr/local
# With a read-only root, `journal verify` and commands that fetch credentials still need a place for their files.
ENV HOME=/tmp
USER 7400:7400
VOLUME /data /tmp
EXPOSE 7400 7480
ENTRYPOINT ["/usr/local/bin/holdfast"]
# Only `docker exec` reaches this node. To listen on 0.0.0.0, pass a command with certificates and tokens.
CMD ["node", "--data", "/data", "--listen", "127.0.0.1:7400", "--http", "127.0.0.1:7480"]
