# Generated from packages/chart. Needs a Secret named darter with the key password: see docs/kubernetes.md.
---
# Source: darter/templates/disruption-budget.yaml
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: darter
  labels:
    app.kubernetes.io/name: darter
    app.kubernetes.io/instance: "darter"
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: darter
      app.kubernetes.io/instance: "darter"
      app.kubernetes.io/component: server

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
    shutdown-on-sigterm failover
    repl-diskless-sync-delay 0
    with-sentinel /etc/darter/sentinel.conf
    # A replica waits this long at an outdated address before it resolves the name of its primary again.
    repl-timeout 20
    repl-ping-replica-period 5
    replicas-before-reply 1
  sentinel.conf: |
    port 26379
    http-port 9122
    dir /data
    sentinel resolve-hostnames yes
    sentinel announce-hostnames yes
    include /run/darter/sentinel.conf
    sentinel down-after-milliseconds mymaster 5000
    sentinel failover-timeout mymaster 60000
    sentinel parallel-syncs mymaster 3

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
    - {name: sentinel, port: 26379}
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
    - {name: sentinel, port: 26379}
    - {name: http-sentinel, port: 9122}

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
    darter/layout: sentinel with group mymaster
spec:
  replicas: 3
  serviceName: darter-pods
  # After all pods have ended, the first may be a replica that is not ready without a later one.
  podManagementPolicy: Parallel
  minReadySeconds: 10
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
        darter/files: 0e2a8feadccc2e5bf08833ec846467dc5e19cf5f3a95976e629b77a081a87e51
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
            - {name: GROUP, value: "mymaster"}
            - {name: QUORUM, value: "2"}
          args:
            - --replica-announce-ip
            - $(POD).$(DOMAIN)
            # The pod's own Sentinel needs no name server. The others know the primary if this pod has lost its volume.
            - --sentinels
            - $(GROUP)
            - 127.0.0.1:26379
            - darter-0.$(DOMAIN):26379
            - darter-1.$(DOMAIN):26379
            - darter-2.$(DOMAIN):26379
          command: [bash, /etc/darter/start]
          ports:
            - {name: redis, containerPort: 6379}
            - {name: http, containerPort: 9121}
            - {name: sentinel, containerPort: 26379}
            - {name: http-sentinel, containerPort: 9122}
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
            - {name: files, mountPath: /etc/darter/sentinel.conf, subPath: sentinel.conf, readOnly: true}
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
