# Builds the Piko image. Requires access to a container registry:
#
#   docker build --file deploy/docker/Dockerfile --tag piko:latest .
#
# Without a registry, `make image` builds an equivalent image from Debian and npm packages.
ARG NODE_IMAGE=node:26-bookworm-slim

FROM ${NODE_IMAGE} AS build
# The build context has no .git directory, so the commit is passed in.
ARG COMMIT=""
WORKDIR /src
COPY package.json package-lock.json .npmrc ./
RUN npm ci --ignore-scripts && npm rebuild esbuild
COPY tsconfig.json ./
COPY dashboard dashboard
COPY scripts scripts
COPY src src
RUN PIKO_COMMIT="${COMMIT}" npm run --silent bundle && sed -i '1s|.*|#!/usr/bin/node|' build/piko.cjs

# A minimal root filesystem with only what Node needs: no shell or package manager.
FROM ${NODE_IMAGE} AS root
RUN set -eux; \
    mkdir -p /out/usr/bin /out/etc/ssl/certs /out/tmp /out/usr/share /out/var/lib/piko; \
    cp /usr/local/bin/node /out/usr/bin/node; \
    ldd /usr/local/bin/node | awk '/=> \// { print $3 } /^[ \t]*\/.*ld-linux/ { print $1 }' \
      | sort -u | xargs -I '{}' cp --parents -L '{}' /out; \
    for library in libnss_dns.so.2 libnss_files.so.2 libresolv.so.2; do \
      find /lib /usr/lib -name "$library" -exec cp --parents -L '{}' /out \; ; \
    done; \
    find /usr/share/ca-certificates /etc/ssl/certs -name '*.crt' -type f 2>/dev/null \
      | sort | xargs -r cat > /out/etc/ssl/certs/ca-certificates.crt; \
    cp /etc/nsswitch.conf /out/etc/ 2>/dev/null || printf 'hosts: files dns\n' > /out/etc/nsswitch.conf; \
    mkdir -p /out/usr/share/doc/node; \
    cp /usr/local/LICENSE /out/usr/share/doc/node/copyright 2>/dev/null || true; \
    cp --parents -L /usr/share/doc/*/copyright /out 2>/dev/null || true; \
    cp -r /usr/share/zoneinfo /out/usr/share/ 2>/dev/null || true; \
    printf 'root:x:0:0:root:/:/none\npiko:x:65532:65532:piko:/:/none\n' > /out/etc/passwd; \
    printf 'root:x:0:\npiko:x:65532:\n' > /out/etc/group; \
    chmod 1777 /out/tmp /out/var/lib/piko

FROM scratch
ARG VERSION=""
ARG COMMIT=""
ARG CREATED=""
ARG SOURCE=""
LABEL org.opencontainers.image.title="piko" \
      org.opencontainers.image.description="A tunnel for production traffic to customer networks, BYOC and devices." \
      org.opencontainers.image.version="${VERSION}" \
      org.opencontainers.image.revision="${COMMIT}" \
      org.opencontainers.image.created="${CREATED}" \
      org.opencontainers.image.licenses="MIT" \
      org.opencontainers.image.vendor="Piko maintainers" \
      org.opencontainers.image.authors="Piko maintainers" \
      org.opencontainers.image.url="${SOURCE}" \
      org.opencontainers.image.source="${SOURCE}" \
      org.opencontainers.image.documentation="${SOURCE}" \
      org.opencontainers.image.ref.name="${VERSION}" \
      org.opencontainers.image.base.name="scratch"
COPY --from=root /out/ /
COPY --from=build /src/build/piko.cjs /usr/bin/piko
COPY --from=build /src/build/piko.cjs /usr/bin/pico
COPY LICENSE CHANGELOG.md /usr/share/piko/
COPY --from=build /src/build/THIRD_PARTY_LICENSES.txt /usr/share/piko/
ENV PATH=/usr/bin NODE_ENV=production SSL_CERT_FILE=/etc/ssl/certs/ca-certificates.crt
USER 65532:65532
EXPOSE 8000/tcp 8001/tcp 8002/tcp 8003/tcp 8003/udp
STOPSIGNAL SIGTERM
# With --optional, a process without a health port, such as an agent by default, counts as healthy.
HEALTHCHECK --interval=10s --timeout=6s --start-period=10s \
  CMD ["/usr/bin/piko", "health", "--optional"]
ENTRYPOINT ["/usr/bin/piko"]
