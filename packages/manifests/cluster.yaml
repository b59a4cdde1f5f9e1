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
    cluster-enabled yes
    cluster-node-timeout 5000
    cluster-allow-replica-migration no
  assign-slots: |
    #!/bin/bash
    # Gives each empty node its role, and spreads the slots evenly. Can be repeated after an interruption at any point.
    # Shard N begins at pod N * SHARD_SIZE. The arguments are the flags for TLS.
    set -euo pipefail
    cli=(redis-cli -e "$@")
    pods=$((SHARDS * SHARD_SIZE))
    
    ask() { timeout 5 "${cli[@]}" -h "$NAME-$1.$DOMAIN" cluster "${@:2}"; }
    manage() { "${cli[@]}" --cluster "$1" "$NAME-0.$DOMAIN:6379" "${@:2}"; }
    
    # await WHAT COMMAND..: waits until the command succeeds for the number of each pod.
    await() {
        local pod
        for ((pod = 0; pod < pods; pod++)); do
            echo "Waiting until $NAME-$pod $1"
            until "${@:2}" "$pod"; do sleep 1; done
        done
    }
    knows() { (($(ask "$3" nodes | grep -v 'handshake\|fail' | grep -c "$2") >= $1)); }
    serves() { [[ $(ask "$1" info) == *cluster_state:ok* ]]; }
    # The address comes from the first node itself: an outdated one from a name server could belong to another cluster.
    has_joined() {
        local first
        read -ra first < <(ask 0 nodes | grep ' myself,') || return
        knows 1 "^${first[0]}" "$1" || { ask "$1" meet "${first[1]%:*}" 6379 && knows 1 "^${first[0]}" "$1"; }
    }
    
    await "has joined" has_joined
    await "knows all nodes" knows "$pods" ' connected'
    state=$(ask 0 info)
    for ((shard = 0; shard < SHARDS; shard++)); do
        primary='' empty=()
        for ((pod = shard * SHARD_SIZE; pod < (shard + 1) * SHARD_SIZE; pod++)); do
            line=$(ask "$pod" nodes | grep ' myself,')
            read -r id _ flags followed _ _ _ _ slots <<<"$line"
            if [[ $flags == *slave* ]]; then primary=$followed; elif [ -n "$slots" ]; then primary=$id; else empty+=("$pod"); fi
        done
        if [ -z "$primary" ]; then
            primary=$(ask "${empty[0]}" myid)
            [[ $state == *cluster_slots_assigned:16384* ]] ||
                ask "${empty[0]}" addslotsrange $((16384 * shard / SHARDS)) $((16384 * (shard + 1) / SHARDS - 1))
        fi
        for pod in "${empty[@]}"; do
            [ "$(ask "$pod" myid)" = "$primary" ] || ask "$pod" replicate "$primary"
        done
    done
    
    # A replica that still counts as an empty primary would get slots.
    await "knows all replicas" knows $((pods - SHARDS)) '[ ,]slave[ ,]'
    await "serves" serves
    # Only moves by hand can leave slots open.
    [[ $(manage check) != *"slots are open"* ]] || manage fix --cluster-yes
    DARTER_PASSWORD=$REDISCLI_AUTH exec darter cluster rebalance "$NAME-0.$DOMAIN:6379" "$@"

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
    darter/layout: cluster with replicasPerShard 1
spec:
  replicas: 6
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
        darter/files: cd963ece7e6352f60f5f5b2fa0f1bdd5d457c21736c562d221ff4c3271292b4f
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
            - name: POD_IP
              valueFrom: {fieldRef: {fieldPath: status.podIP}}
          args:
            - --cluster-announce-ip
            - $(POD_IP)
            - --cluster-announce-hostname
            - $(POD).$(DOMAIN)
          command: [bash, /etc/darter/start]
          ports:
            - {name: redis, containerPort: 6379}
            - {name: http, containerPort: 9121}
            - {name: bus, containerPort: 16379}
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
---
# Source: darter/templates/job.yaml
apiVersion: batch/v1
kind: Job
metadata:
  name: darter-slots
  labels:
    app.kubernetes.io/name: darter
    app.kubernetes.io/instance: "darter"
  annotations:
    helm.sh/hook: post-install,post-upgrade
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  backoffLimit: 10
  template:
    metadata:
      labels:
        app.kubernetes.io/instance: darter
        app.kubernetes.io/name: darter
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
      restartPolicy: OnFailure
      containers:
        - name: assign-slots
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
            - {name: NAME, value: darter}
            - {name: SHARDS, value: "3"}
            - {name: SHARD_SIZE, value: "2"}
          command: [bash, /etc/darter/assign-slots]
          resources:
            requests: {cpu: 100m}
            limits: {memory: 128Mi}
          volumeMounts:
            - {name: files, mountPath: /etc/darter, readOnly: true}
      volumes:
        - {name: files, configMap: {name: darter}}
