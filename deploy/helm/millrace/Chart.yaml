apiVersion: v2
name: millrace
description: Millrace nodes, and workers that run pipelines on them or on an existing Kafka
type: application
# A release replaces both versions with its own.
version: 0.0.0-dev
appVersion: 0.0.0-dev
kubeVersion: ">=1.27.0-0"
