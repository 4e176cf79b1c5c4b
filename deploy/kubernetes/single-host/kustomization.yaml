# Lets all three pods share one host, for kind or MicroK8s:
#   kubectl apply -k deploy/kubernetes/single-host
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: [../base]
patches:
  - target: {kind: StatefulSet, name: kv}
    patch: |
      - op: remove
        path: /spec/template/spec/affinity/podAntiAffinity/requiredDuringSchedulingIgnoredDuringExecution
