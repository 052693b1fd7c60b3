// Package deploy tests the deployment files: the Helm chart and the Compose file in deploy, and the units in
// docs/systemd. Each is validated by its own tools, and then what it describes is started.
//
// Helm, kube-apiserver, the controllers of StatefulSets and disruption budgets, Compose's parser and
// systemd-analyze are real. The tests stand in for the scheduler, the kubelet, DNS, the container engine and
// systemd as init. They run each rendered command line with its environment and its mounts, as its user, on a
// read-only root that holds nothing else, in a network namespace.
//
// The tests need root, ip, micromamba and systemd-analyze.
package deploy
