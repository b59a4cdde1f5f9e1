# Generated from packages/chart. Needs a Secret named darter with the key password: see docs/kubernetes.md.
---
# Source: darter/templates/configmap.yaml
apiVersion: v1
kind: ConfigMap
metadata:
  name: darter
  labels:
    app.kubernetes.io/name: darter
    app.kubernetes.io/instance: "darter"
data:
  start: |
    #!/bin/bash
    # Writes the lines that a ConfigMap can't hold. The password is in hexadecimal, in which no byte needs quoting.
    set -euo pipefail
    password=\"$(printf %s "${REDISCLI_AUTH:?the password is empty}" | od -An -v -tx1 | tr -d '\n' | sed 's/ /\\x/g')\"
    printf '%s\n' "requirepass $password" "masterauth $password" >/run/darter/server.conf
    [ -z "${GROUP:-}" ] || printf '%s\n' "requirepass $password" "sentinel announce-ip $POD.$DOMAIN" \
        "sentinel monitor $GROUP ${POD%-*}-0.$DOMAIN 6379 $QUORUM" "sentinel auth-pass $GROUP $password" >/run/darter/sentinel.conf
    exec darter --include /run/darter/server.conf --include /etc/darter/server.conf "$@"
  server.conf: |
    port 6379
    http-port 9121
    dir /data
    save ""
    appendonly yes
    maxmemory 75%
    shutdown-timeout 20

---
# Source: darter/templates/services.yaml
apiVersion: v1
kind: Service
metadata:
  name: darter
  labels:
    app.kubernetes.io/name: darter
    app.kubernetes.io/instance: "darter"
spec:
  selector:
    app.kubernetes.io/name: darter
    app.kubernetes.io/instance: "darter"
    app.kubernetes.io/component: server
  ports:
    - {name: redis, port: 6379}
---
# Source: darter/templates/services.yaml
apiVersion: v1
kind: Service
metadata:
  name: darter-pods
  labels:
    app.kubernetes.io/name: darter
    app.kubernetes.io/instance: "darter"
spec:
  clusterIP: None
  # Servers must find each other before they are ready, and while they hand over their role.
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: darter
    app.kubernetes.io/instance: "darter"
    app.kubernetes.io/component: server
  ports:
    - {name: redis, port: 6379}
    - {name: http, port: 9121}

---
# Source: darter/templates/statefulset.yaml
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: darter
  labels:
    app.kubernetes.io/name: darter
    app.kubernetes.io/instance: "darter"
  annotations:
    darter/layout: single
spec:
  replicas: 1
  serviceName: darter-pods
  # After all pods have ended, the first may be a replica that is not ready without a later one.
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      app.kubernetes.io/name: darter
      app.kubernetes.io/instance: "darter"
      app.kubernetes.io/component: server
  template:
    metadata:
      labels:
        app.kubernetes.io/component: server
        app.kubernetes.io/instance: darter
        app.kubernetes.io/name: darter
      annotations:
        darter/files: 5fdee3e971015a8f916a18b02a39a48e4135e074311ea7529b61f93c7f1bbf4b
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        fsGroup: 999
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 999
        runAsNonRoot: true
        runAsUser: 999
        seccompProfile:
          type: RuntimeDefault
      terminationGracePeriodSeconds: 40
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels:
                    app.kubernetes.io/name: darter
                    app.kubernetes.io/instance: "darter"
                    app.kubernetes.io/component: server
      containers:
        - name: darter
          image: "darter:latest"
          imagePullPolicy: IfNotPresent
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          env:
            - name: REDISCLI_AUTH
              valueFrom: {secretKeyRef: {name: "darter", key: password}}
            - name: NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            - name: DOMAIN
              value: darter-pods.$(NAMESPACE).svc.cluster.local
            - name: POD
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
          command: [bash, /etc/darter/start]
          ports:
            - {name: redis, containerPort: 6379}
            - {name: http, containerPort: 9121}
          # /healthz succeeds while data is loading, so there is no startup probe.
          livenessProbe:
            httpGet: {path: /healthz, port: http}
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz, port: http}
            periodSeconds: 2
            timeoutSeconds: 2
          resources:
            limits:
              memory: 1Gi
            requests:
              cpu: 100m
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: run, mountPath: /run/darter}
            # With subPath a running pod keeps its version of each file.
            - {name: files, mountPath: /etc/darter/server.conf, subPath: server.conf, readOnly: true}
            - {name: files, mountPath: /etc/darter/start, subPath: start, readOnly: true}
      volumes:
        - {name: files, configMap: {name: darter}}
        - {name: run, emptyDir: {medium: Memory}}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: 8Gi}}
