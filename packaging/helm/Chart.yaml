# The Helm chart for the nodes of one Holdfast cluster. docs/install.md#kubernetes is its guide.
apiVersion: v2
name: holdfast
description: The nodes of a zero-loss binlog tier for MySQL and MariaDB
version: 0.6.0
appVersion: 0.6.0
kubeVersion: ">=1.27.0-0"
