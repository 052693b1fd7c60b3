# The image under podman. Containers share the sandbox's network, so no port is published.
podman="podman --root /tmp/podman --storage-driver vfs --cgroup-manager cgroupfs --events-backend none"
run="$podman run --rm --pull never --cgroups disabled --network host --ulimit host --log-driver none"
image=localhost/millrace:${VERSION#v}
tar -xf dist/*.tar.gz --strip-components 1

# Docker reads manifest.json, and containerd the OCI index.
prints "$image" $podman load --input dist/*.image.tar
id=$($podman image inspect --format '{{.Id}}' "$image")
prints "$id" $podman pull --quiet "docker-archive:$(echo dist/*.image.tar)"
prints "$id" $podman pull --quiet "oci-archive:$(echo dist/*.image.tar)"

# A pipeline without --data needs /tmp.
prints guitars $run -v /tmp/pipeline.example.yaml:/pipeline.yaml:ro "$image" run /pipeline.yaml

# The server of docs/install.md writes to a new volume, and not as root.
$run --name node -v millrace:/data "$image" server --data /data \
  --listen 0.0.0.0:9092 --advertise localhost:9092 --insecure --admin-listen 0.0.0.0:9644 --admin-insecure 2>node.log &
await $! node.log "for Kafka clients"
./millrace topic create orders
prints ready curl -fsS http://localhost:9644/readyz
prints 65532 stat -c %u podman/volumes/millrace/_data/log
$podman kill --signal TERM node
wait $!
