{{- $name := include "kv.name" . }}
{{- $hosts := include "kv.hosts" . | fromYaml }}
{{- $days := int .Values.tls.days }}
{{- if .Values.tls.issuerRef }}
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  {{- include "kv.metadata" (list . "") | nindent 2 }}
spec:
  secretName: {{ include "kv.tlsSecret" . }}
  issuerRef: {{ toJson .Values.tls.issuerRef }}
  commonName: {{ $name }}
  dnsNames: {{ toJson $hosts.names }}
  ipAddresses: {{ toJson $hosts.addresses }}
  duration: {{ mul $days 24 }}h
  # Nodes both accept and open connections.
  usages: [digital signature, server auth, client auth]
  privateKey: {algorithm: ECDSA, size: 256, rotationPolicy: Always}
{{- else if not .Values.tls.existingSecret }}
{{- $keptAuthority := lookup "v1" "Secret" .Release.Namespace (printf "%s-ca" $name) }}
{{- $kept := lookup "v1" "Secret" .Release.Namespace (include "kv.tlsSecret" .) }}
{{- $authority := "" }}
{{- if $keptAuthority }}
  {{- $authority = buildCustomCert (get $keptAuthority.data "tls.crt") (get $keptAuthority.data "tls.key") }}
{{- else if $kept }}
  {{- fail (printf "the Secret %s-ca is missing, and clients would not trust a new CA; restore it, or set tls.existingSecret=%s-tls" $name $name) }}
{{- else }}
  {{- $authority = genCA (printf "%s authority" $name) 3650 }}
{{- end }}
{{- /* Templates cannot parse a certificate, so annotations say what it was issued for and when it is due. */}}
{{- $request := list $hosts $days $authority.Cert | toJson | sha256sum }}
{{- $due := dig "metadata" "annotations" "kv/renew-after" "" $kept }}
{{- $data := get $kept "data" }}
{{- if or (ne $request (dig "metadata" "annotations" "kv/request" "" $kept)) (ge (dateInZone "2006-01-02" now "UTC") $due) }}
  {{- $issued := genSignedCert $name $hosts.addresses $hosts.names $days $authority }}
  {{- $data = dict "tls.crt" (b64enc $issued.Cert) "tls.key" (b64enc $issued.Key) "ca.crt" (b64enc $authority.Cert) }}
  {{- $due = dateInZone "2006-01-02" (dateModify (printf "%dh" (mul $days 16)) now) "UTC" }}
{{- end }}
# No pod mounts the CA's key.
apiVersion: v1
kind: Secret
metadata:
  {{- include "kv.metadata" (list . "-ca") | nindent 2 }}
  annotations: {helm.sh/resource-policy: keep}
type: kubernetes.io/tls
data:
  tls.crt: {{ b64enc $authority.Cert }}
  tls.key: {{ b64enc $authority.Key }}
---
apiVersion: v1
kind: Secret
metadata:
  {{- include "kv.metadata" (list . "-tls") | nindent 2 }}
  annotations:
    helm.sh/resource-policy: keep
    kv/request: {{ quote $request }}
    kv/renew-after: {{ quote $due }}
type: kubernetes.io/tls
data: {{ toJson $data }}
{{- end }}
