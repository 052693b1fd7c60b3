package main

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io/fs"
	"strings"
)

const (
	// imageName names a host so that a mistyped tag never pulls somebody else's image.
	imageName = "localhost/millrace"
	// imageUser is numeric, which lets Kubernetes verify runAsNonRoot.
	imageUser = 65532

	mediaType = "application/vnd.oci.image."
)

// packImage returns a container image of one layer. Like the output of docker save, it is an
// OCI image layout with an additional manifest.json for Docker's own loader.
func packImage(b *bundle) ([]byte, error) {
	rootfs, err := tarOf("", append(under("usr/share/licenses/millrace", b.licences...),
		executable("usr/bin/millrace", b.binary),
		regular(certificatesPath, publicCertificates()),
		file{name: "data", mode: fs.ModeDir | 0o755, owner: imageUser}, // a new volume inherits the owner
		file{name: "tmp", mode: fs.ModeDir | fs.ModeSticky | 0o777},
	), b.date)
	if err != nil {
		return nil, err
	}
	layer, layerRef := blob("layer.v1.tar+gzip", gzipped(rootfs))
	config, configRef := blob("config.v1+json", marshal(imageConfig(b, rootfs)))
	manifest, manifestRef := blob("manifest.v1+json", marshal(object{
		"schemaVersion": 2, "mediaType": mediaType + "manifest.v1+json", "config": configRef, "layers": []object{layerRef},
	}))
	tag := imageName + ":" + b.number()
	manifestRef["platform"] = object{"os": b.os, "architecture": b.arch}
	manifestRef["annotations"] = object{"io.containerd.image.name": tag, "org.opencontainers.image.ref.name": tag}
	return tarOf("", []file{
		layer, config, manifest,
		regular("oci-layout", marshal(object{"imageLayoutVersion": "1.0.0"})),
		regular("index.json", marshal(object{"schemaVersion": 2, "mediaType": mediaType + "index.v1+json", "manifests": []object{manifestRef}})),
		regular("manifest.json", marshal([]object{{"Config": config.name, "RepoTags": []string{tag}, "Layers": []string{layer.name}}})),
	}, b.date)
}

func imageConfig(b *bundle, rootfs []byte) object {
	return object{
		"os": b.os, "architecture": b.arch, "created": b.date,
		"rootfs":  object{"type": "layers", "diff_ids": []string{digest(rootfs)}},
		"history": []object{{"created": b.date, "created_by": "millrace " + b.version}},
		"config": object{
			"Entrypoint": []string{"/usr/bin/millrace"},
			// A reachable server needs either credentials or --insecure, and that is the user's choice.
			"Cmd":          []string{"--help"},
			"User":         fmt.Sprintf("%d:%[1]d", imageUser),
			"WorkingDir":   "/data",
			"Env":          []string{"PATH=/usr/bin", "HOME=/tmp"},
			"ExposedPorts": object{"8081/tcp": object{}, "9092/tcp": object{}, "9644/tcp": object{}},
			"Labels": object{
				"org.opencontainers.image.title":       "millrace",
				"org.opencontainers.image.description": summary,
				"org.opencontainers.image.source":      homepage,
				"org.opencontainers.image.licenses":    licence,
				"org.opencontainers.image.version":     b.number(),
				"org.opencontainers.image.revision":    b.revision,
			},
		},
	}
}

// blob returns data as a file of the layout, and the descriptor that refers to it.
func blob(kind string, data []byte) (file, object) {
	d := digest(data)
	return regular("blobs/"+strings.Replace(d, ":", "/", 1), data), object{"mediaType": mediaType + kind, "digest": d, "size": len(data)}
}

func digest(data []byte) string { return fmt.Sprintf("sha256:%x", sha256.Sum256(data)) }

// An object is a JSON object. Its keys are encoded in sorted order.
type object map[string]any

func marshal(v any) []byte {
	data, err := json.Marshal(v)
	if err != nil {
		panic(err) // v is one of this file's literals
	}
	return data
}
