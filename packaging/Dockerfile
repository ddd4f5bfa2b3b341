# Images of the services, for those who have a container engine (the local cluster needs none):
#   docker build --target operator --tag trilby/operator .
# Targets: operator, injector, sentry, placement, scheduler, shared-instances, proxy, trilby, testapp.
# Pinned by digest; .github/dependabot.yml brings newer ones.
FROM rust:1.95-slim-bookworm@sha256:d7482085ff5b415f84dba5647ae71606650bdef00db7aeb69f4b3d170c3e4082 AS build
RUN apt-get update \
    && apt-get install --yes --no-install-recommends cmake g++ make \
    && rm -rf /var/lib/apt/lists/*
WORKDIR /workspace
COPY . .
RUN --mount=type=cache,target=/usr/local/cargo/registry \
    --mount=type=cache,target=/workspace/target \
    cargo build --release --locked --workspace --examples \
      --bin operator --bin injector --bin sentry --bin placement \
      --bin scheduler --bin shared-instances --bin proxy --bin trilby --bin testapp \
    && mkdir /out \
    && cd target/release \
    && cp operator injector sentry placement scheduler shared-instances proxy trilby testapp /out/

# What the scheduler starts as its store; go.sum pins it.
FROM golang:1.26-bookworm@sha256:d9c68c2c51161e12fd77e4c6320687c9cd86e1af1e3ad6e6cd63ff970641453c AS etcd
WORKDIR /tools
COPY e2e/tools/dapr .
RUN CGO_ENABLED=0 go build -trimpath -buildvcs=false -ldflags="-s -w" -o /etcd go.etcd.io/etcd/server/v3

# The C library, CA certificates and a user without privileges, and nothing else: no shell.
FROM gcr.io/distroless/cc-debian12:nonroot@sha256:9dac0a79194e45a7da0158a9c6da57b217585af0786db3845d1f0ec1a0dd182f AS base
USER 65532:65532

FROM base AS operator
COPY --from=build /out/operator /operator
ENTRYPOINT ["/operator"]

FROM base AS injector
COPY --from=build /out/injector /injector
ENTRYPOINT ["/injector"]

FROM base AS sentry
COPY --from=build /out/sentry /sentry
ENTRYPOINT ["/sentry"]

FROM base AS placement
COPY --from=build /out/placement /placement
ENTRYPOINT ["/placement"]

FROM base AS scheduler
COPY --from=build /out/scheduler /scheduler
COPY --from=etcd /etcd /etcd
ENTRYPOINT ["/scheduler"]

FROM base AS shared-instances
COPY --from=build /out/shared-instances /shared-instances
ENTRYPOINT ["/shared-instances"]

FROM base AS proxy
COPY --from=build /out/proxy /proxy
ENTRYPOINT ["/proxy"]

FROM base AS trilby
COPY --from=build /out/trilby /trilby
ENTRYPOINT ["/trilby"]

FROM base AS testapp
COPY --from=build /out/testapp /testapp
ENTRYPOINT ["/testapp"]
