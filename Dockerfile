# Compiles Darter and builds its image. The host needs no Rust. docs/reference/containers.md describes the image.
#   docker build --build-arg DARTER_COMMIT=$(git rev-parse HEAD) -t darter .
#   docker run -p 127.0.0.1:6379:6379 -v data:/data darter
ARG BUILDER=docker.io/library/rust:1-slim-bookworm
FROM $BUILDER AS build
# The image takes its shell and libraries from this stage, so they need their security updates.
RUN export DEBIAN_FRONTEND=noninteractive && apt-get update && apt-get upgrade -y \
    && apt-get install -y --no-install-recommends binutils ca-certificates make python3 redis-tools tzdata
WORKDIR /source
COPY . .
ARG DARTER_COMMIT
RUN cargo build --profile dist --locked --bin darter \
    && strip --strip-debug target/dist/darter \
    && packages/image/build target/dist/darter --folder /image \
    && rm -r target

FROM scratch
COPY --from=build /image /
ENV PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
ENV DARTER_DEFAULTS=/usr/share/darter/defaults.conf
WORKDIR /data
VOLUME /data
EXPOSE 6379
ENTRYPOINT ["docker-entrypoint.sh"]
CMD ["redis-server"]
