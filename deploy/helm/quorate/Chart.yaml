apiVersion: v2
name: quorate
description: Highly available GETVPN (GDOI) key server cluster
type: application
version: 0.7.0
kubeVersion: ">=1.26.0-0" # LoadBalancer Services with both UDP and TCP ports
