# go.mod takes Millrace from a clone outside this folder, so copy the dependencies here first:
#
#   go mod vendor && docker build -t starter:v1 .
FROM golang:1.27 AS build
WORKDIR /src
COPY . .
RUN test -d vendor || { echo 'run "go mod vendor" first' >&2; exit 1; }
RUN --mount=type=cache,target=/cache \
    GOCACHE=/cache CGO_ENABLED=0 go build -mod=vendor -trimpath -o /image/usr/bin/millrace .
RUN mkdir /data && mkdir -m 1777 /image/tmp

# The paths and the user are those of Millrace's own image, which its Helm chart expects.
FROM scratch
COPY --from=build /image/ /
COPY --from=build --chown=65532:65532 /data /data
COPY --from=build /etc/ssl/certs/ca-certificates.crt /etc/ssl/cert.pem
COPY pipeline.yaml /etc/millrace/pipelines/
USER 65532:65532
WORKDIR /data
ENV PATH=/usr/bin HOME=/tmp
ENTRYPOINT ["/usr/bin/millrace"]
CMD ["run", "/etc/millrace/pipelines"]
