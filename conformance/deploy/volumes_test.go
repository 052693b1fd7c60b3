//go:build linux

package deploy

import (
	"io/fs"
	"os"
	"path/filepath"
)

// createVolumes gives a pod its directories, with the owners and modes that fsGroup leads to. It returns false
// while a claim is missing or being deleted.
func (k *kubelet) createVolumes(p *pod) bool {
	p.volumes = map[string]string{}
	group := p.Spec.SecurityContext.FSGroup
	for _, v := range p.Spec.Volumes {
		if v.PersistentVolumeClaim == nil {
			continue
		}
		var claim struct{ Metadata metadata }
		if k.call("GET", k.path("persistentvolumeclaims/"+v.PersistentVolumeClaim.ClaimName), nil, &claim) != nil || claim.Metadata.DeletionTimestamp != "" {
			return false
		}
		if k.claims[claim.Metadata.UID] == "" {
			dir := k.site.mkdir(0o775|fs.ModeSetgid, 0, group)
			must(k.t, os.Mkdir(filepath.Join(dir, "lost+found"), 0o700)) // a new file system is not empty
			k.claims[claim.Metadata.UID] = dir
		}
		p.volumes[v.Name] = k.claims[claim.Metadata.UID]
	}
	for _, v := range p.Spec.Volumes {
		if v.PersistentVolumeClaim == nil {
			p.volumes[v.Name] = k.site.mkdir(0o777|fs.ModeSetgid, 0, group)
		}
		if v.Projected != nil {
			k.project(p.volumes[v.Name], "1", k.secretFiles(v), v.Projected.DefaultMode)
		}
	}
	return true
}

func (k *kubelet) secretFiles(v volumeObject) map[string]string {
	files := map[string]string{}
	for _, source := range v.Projected.Sources {
		data := k.secret(source.Secret.Name)
		for _, item := range source.Secret.Items {
			if files[item.Path] = string(data[item.Key]); data[item.Key] == nil {
				k.t.Fatalf("Secret %s lacks the key %s", source.Secret.Name, item.Key)
			}
		}
	}
	return files
}

// refreshVolumes brings the files of all mounted ConfigMaps up to date.
func (k *kubelet) refreshVolumes() {
	var list struct {
		Items []struct {
			Metadata metadata
			Data     map[string]string
		}
	}
	must(k.t, k.call("GET", k.path("configmaps"), nil, &list))
	for _, m := range list.Items {
		for _, p := range k.pods {
			for _, v := range p.Spec.Volumes {
				if v.ConfigMap != nil && v.ConfigMap.Name == m.Metadata.Name {
					k.project(p.volumes[v.Name], m.Metadata.ResourceVersion, m.Data, v.ConfigMap.DefaultMode)
				}
			}
		}
	}
}

// project writes a version of a volume's files as the kubelet does: each name is a link through ..data, which
// is a link to the directory of the version.
func (k *kubelet) project(dir, version string, files map[string]string, mode fs.FileMode) {
	version, data := ".."+version, filepath.Join(dir, "..data")
	previous, _ := os.Readlink(data)
	if previous == version {
		return
	}
	must(k.t, os.Mkdir(filepath.Join(dir, version), 0o755))
	for name, text := range files {
		must(k.t, os.WriteFile(filepath.Join(dir, version, name), []byte(text), mode))
	}
	must(k.t, os.Symlink(version, data+"_tmp"))
	must(k.t, os.Rename(data+"_tmp", data))
	for name := range files {
		if err := os.Symlink(filepath.Join("..data", name), filepath.Join(dir, name)); !os.IsExist(err) {
			must(k.t, err)
		}
	}
	if previous != "" {
		must(k.t, os.RemoveAll(filepath.Join(dir, previous)))
	}
}
