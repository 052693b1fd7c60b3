//go:build linux

package deploy

import "io/fs"

// The parts of Kubernetes' objects that the kubelet of these tests acts on.

type metadata struct {
	Name, UID, DeletionTimestamp, ResourceVersion string
	Labels                                        map[string]string
}

type podObject struct {
	Metadata metadata
	Spec     struct {
		Hostname, Subdomain           string
		RestartPolicy                 string
		TerminationGracePeriodSeconds int
		SecurityContext               struct{ RunAsUser, RunAsGroup, FSGroup int }
		InitContainers, Containers    []containerObject
		Volumes                       []volumeObject
	}
}

type containerObject struct {
	Name string
	Args []string
	Env  []struct {
		Name, Value string
		ValueFrom   struct{ FieldRef struct{ FieldPath string } }
	}
	Ports []struct {
		Name          string
		ContainerPort int
	}
	VolumeMounts []struct {
		Name, MountPath string
		ReadOnly        bool
	}
	StartupProbe, LivenessProbe, ReadinessProbe probeObject
}

func (c containerObject) port(name string) int {
	for _, p := range c.Ports {
		if p.Name == name {
			return p.ContainerPort
		}
	}
	return 0
}

type probeObject struct {
	HTTPGet                                         struct{ Scheme, Port, Path string }
	PeriodSeconds, TimeoutSeconds, FailureThreshold int
}

// volumeObject is an emptyDir unless one of its pointers is set.
type volumeObject struct {
	Name                  string
	PersistentVolumeClaim *struct{ ClaimName string }
	ConfigMap             *struct {
		Name        string
		DefaultMode fs.FileMode
	}
	Projected *struct {
		DefaultMode fs.FileMode
		Sources     []struct {
			Secret struct {
				Name  string
				Items []struct{ Key, Path string }
			}
		}
	}
}

type serviceObject struct {
	Metadata metadata
	Spec     struct {
		ClusterIP                string
		PublishNotReadyAddresses bool
		Selector                 map[string]string
	}
}

func (s serviceObject) selects(labels map[string]string) bool {
	for key, value := range s.Spec.Selector {
		if labels[key] != value {
			return false
		}
	}
	return true
}
