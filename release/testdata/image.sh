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

# The server of docs/guide/install.md writes to a new volume, and not as root.
$run -v millrace:/data "$image" cert init
$run --name node -v millrace:/data "$image" server --data /data --listen 0.0.0.0:9092 --advertise localhost:9092 --insecure \
  --admin-listen 0.0.0.0:9644 --admin-insecure --admin-tls-cert certs/server.pem --admin-tls-key certs/server.key 2>node.log &
await $! node.log "console at https://localhost:9644"
volume=podman/volumes/millrace/_data
./millrace topic create orders
token=$(sed 's/.*#token=//' $volume/*.link)
prints orders curl -fsS --cacert $volume/certs/ca.pem --oauth2-bearer "$token" https://localhost:9644/v1/topics
prints 65532 stat -c %u $volume/log

# The image has public CAs, in a file that the program reads.
prints "BEGIN CERTIFICATE" cat "$($podman image mount "$image")/etc/ssl/cert.pem"
$run -v /tmp/$volume/certs/ca.pem:/etc/ssl/cert.pem:ro "$image" ready https://localhost:9644

$podman kill --signal TERM node
wait $!
