# Generated from packages/chart. Needs a Secret named darter with the key password: see docs/reference/kubernetes.md.
---
# Source: darter/templates/network-policy.yaml
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: darter
  labels:
    app.kubernetes.io/name: darter
    app.kubernetes.io/instance: "darter"
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: darter
      app.kubernetes.io/instance: "darter"
      app.kubernetes.io/component: server
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: darter
              app.kubernetes.io/instance: "darter"
    # The ranges are for ports of `config` and of further containers. Some network plugins know no ranges.
    - ports:
        - {port: 6379}
        - {port: 6380}
        - {port: 26379}
        - {port: 1, endPort: 9120}
        - {port: 9123, endPort: 16378}
        - {port: 16380, endPort: 65535}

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
  server.conf: |
    port 6379
    http-port 9121
    dir /data
    save ""
    appendonly yes
    maxmemory 37%
    shutdown-timeout 20
  functions: |
    # Shared by the scripts of pods and Jobs. A pod's number is the end of its name. In a cluster, each SHARD_SIZE pods in a row are a primary and
    # its replicas. The scripts keep no state, so each can be repeated after an interruption at any point.
    set -uo pipefail
    shopt -s lastpipe
    # Process 1 of a container gets only the signals that it handles.
    trap 'exit 143' TERM
    tls=()
    [ ! -e /tls/ca.crt ] || tls=(--tls --cacert /tls/ca.crt)
    [ -z "${NEEDS_CERTIFICATE:-}" ] || tls+=(--cert /tls/tls.crt --key /tls/tls.key)
    
    # read_secret VARIABLE KEY: the present content of the Secret, with its line breaks.
    read_secret() {
        printf -v "$1" ''
        [ ! -e "/auth/$2" ] || IFS= read -rd '' "${1?}" <"/auth/$2" || :
    }
    log_in() {
        read_secret password password
        [ -z "$password" ] || export REDISCLI_AUTH=$password DARTER_PASSWORD=$password
    }
    # A word for redis.conf and redis-cli. In hexadecimal no byte needs quoting.
    quoted() { printf '"%s"' "$(printf %s "$1" | od -An -v -tx1 | tr -d '\n' | sed 's/ /\\x/g')"; }
    
    cli() { timeout 5 /usr/bin/redis-cli -e "${tls[@]}" -h "$@" 2>&1; }
    # ask POD COMMAND..
    ask() { cli "$NAME-$1.$DOMAIN" "${@:2}"; }
    ask_sentinel() { ask "$1" -p 26379 sentinel "$2" "$GROUP"; }
    # field PATTERN: the values of these fields in a reply.
    field() { sed -n "/^$1\$/{n;p}"; }
    fail() { echo "$*" >&2; exit 1; }
    
    # interruptible COMMAND..: bash would delay its trap until a command in the foreground has ended.
    interruptible() { "$@" & wait $!; }
    
    # await WHAT COMMAND..
    await() {
        echo "Waiting until $1"
        until "${@:2}"; do sleep 1; log_in; done
    }
    # require WHAT COMMAND..: like await, but gives up after `patience` seconds.
    require() {
        deadline=$((SECONDS + ${patience:?}))
        await "$1" in_time "${@:2}"
    }
    in_time() {
        "$@" && return
        ((SECONDS < deadline)) || fail "Giving up. $NAME-0 answers PING with: $(ask 0 ping)"
        return 1
    }
    # on_all COMMAND..: succeeds if the command does with the number of each pod.
    on_all() {
        local pod
        for ((pod = 0; pod < PODS; pod++)); do "$@" "$pod" || return; done
    }
    # from_any COMMAND WORD..: the output for the first pod that answers.
    from_any() {
        local pod reply
        for ((pod = 0; pod < PODS; pod++)); do
            if reply=$("$1" "$pod" "${@:2}"); then echo "$reply"; return; fi
        done
        return 1
    }
    # A pod's CLUSTER NODES. An outdated answer of a name server may lead to another pod.
    nodes() {
        local lines
        lines=$(ask "$1" cluster nodes) && [[ $(grep ' myself,' <<<"$lines") == *",$NAME-$1.$DOMAIN"* ]] && echo "$lines"
    }
    serves() { [[ $(ask "$1" cluster info) == *cluster_state:ok* ]]; }
    # slot_moves POD: the name and state of each recent move, one in a line.
    slot_moves() { ask "$1" cluster getslotmigrations | field '\(name\|state\)' | paste - -; }
    is_idle() { [ "$(slot_moves "$1" | grep -cvE '(success|failed|cancelled)$')" = 0 ]; }
    # The number of this release's pod in each line of a text that names one. Servers outside the release may have similar names.
    number_in() { grep -ioP "(^|,)\Q$NAME-\E\K\d+(?=\Q.$DOMAIN\E)" <<<"$1"; }
    # The pod that the Sentinels name as the primary.
    group_primary() { number_in "$(from_any ask_sentinel get-master-addr-by-name)"; }
    log_in
  start: |
    #!/bin/bash
    # Writes the lines that a ConfigMap can't hold, and starts the server beside the scripts that look after it.
    source /etc/darter/functions
    set -e
    # The files have the data, and those of a Sentinel the password. The group keeps its rights, as a pod may get another user in the same fsGroup.
    umask 007
    find /data -ignore_readdir_race -name lost+found -prune -o ! -type l -user "$EUID" -perm /o=rwx -exec chmod o= {} + ||
        echo "Some files in /data stay open to other users" >&2
    read_secret second second-password
    [ ! -d /auth ] || [ -n "$password" ] || fail "The Secret's key password is missing or empty"
    [ ! -d /tls ] || [ -e /tls/ca.crt ] || [ "$ARCHITECTURE${NEEDS_CERTIFICATE:-}" = single ] ||
        fail "The TLS Secret needs ca.crt, to check the certificates of other pods and of clients"
    word=$(quoted "$password")
    default_user="^\s*[Uu][Ss][Ee][Rr]\s+[\"']?default[\"']?(\s|\$)"
    
    # access FILE..: takes the files in which the operator may have declared users.
    access() {
        if [ -n "$password" ]; then echo "requirepass $word"; else echo "protected-mode no"; fi
        if [ -n "$second" ] && grep -Eqs "$default_user" "$@"; then
            echo "The second password applies only if your line for the user default has it, in: $*" >&2
        elif [ -n "$second" ]; then
            echo "user default on $(quoted ">$password") $(quoted ">$second") ~* &* +@all"
        fi
        [ ! -e /tls/ca.crt ] || printf '%s\n' "tls-ca-cert-file /tls/ca.crt" "tls-replication yes"
    }
    {
        access /acl/users.acl /etc/darter/config/server.conf
        [ -z "$password" ] || echo "masterauth $word"
        # The buffers of more cores would not fit beside maxmemory.
        [ -z "${MAX_CORES:-}" ] || (($(nproc) <= MAX_CORES)) || echo "cores $MAX_CORES"
        [ ! -d /acl ] || echo "include /acl/users.acl"
    } >/run/darter/server.conf
    [ "$ARCHITECTURE" != sentinel ] || {
        access /acl/sentinel.acl
        printf '%s\n' "sentinel announce-ip $POD.$DOMAIN" "sentinel monitor $GROUP $NAME-0.$DOMAIN 6379 $QUORUM"
        [ -z "$password" ] || printf '%s\n' "sentinel auth-pass $GROUP $word" "sentinel sentinel-pass $word"
        [ ! -e /acl/sentinel.acl ] || echo "include /acl/sentinel.acl"
    } >/run/darter/sentinel.conf
    
    # The Sentinel has saved what share-password told it. That would override a Secret that has returned to its former password.
    saved="^(sentinel|replaces [^ ]+) \"?(sentinel-pass|auth-pass\"? \"?${GROUP:-})\"?( |\$)"
    if grep -Eqs "$saved" /data/sentinel.conf.state; then
        sed -Ei "/$saved/d" /data/sentinel.conf.state
        sync /data/sentinel.conf.state
    fi
    
    # A volume that is copied from another release names the nodes of that one, which would take this pod for one of their own.
    # The nodes find each other by their new names, as after any change of their addresses.
    if [ "$ARCHITECTURE" = cluster ] && former=$(grep -soP -m 1 '^\S+ [^ ,]+,\K[^ ,]+(?=\S* myself,)' /data/nodes.conf) &&
        [[ $former =~ ^([^.]+)-[0-9]+\.(.+)$ && ${BASH_REMATCH[2]} != "$DOMAIN" ]]; then
        echo "This volume comes from $former. Its nodes get the names of this release"
        sed -Ei "s/ [^ ]*(:[0-9]+@[0-9]+),${BASH_REMATCH[1]}(-[0-9]+)\.${BASH_REMATCH[2]}/ $POD_IP\1,$NAME\2.$DOMAIN/" /data/nodes.conf
        sync /data/nodes.conf
    fi
    
    if [ -n "$password" ]; then
        export DARTER_PASSWORD_REQUIRED_BY=auth.enabled
        if grep -Eiqs '^\s*(requirepass|masterauth|primaryauth)\s' /etc/darter/config/server.conf; then
            echo "A password in config overrides that of the Secret, which Jobs and other pods use. Remove it, unless they are equal" >&2
        fi
        # The server checks only its own users. A Sentinel may answer some commands for everyone, but with all of them it reveals the password.
        if [ "$ARCHITECTURE" = sentinel ] && grep -Es "$default_user" /acl/sentinel.acl | grep -iw on | grep -iw nopass |
            grep -Eiq '\s(\+@all|allcommands)(\s+[^-[:space:]]\S*)*\s*$'; then
            fail "auth.enabled asks for a password, but sentinel.acl gives the user default all commands with nopass. Remove that line"
        fi
    fi
    
    if [ "$ARCHITECTURE" != single ] && [ -n "$password" ]; then
        : >/run/darter/password
        bash /etc/darter/share-password &
        # If this pod were ready before the others use its password, the next one to restart could not hand over to it.
        while state=$(</run/darter/password) && [ "$state" != shared ] && [ "${SHARD_SIZE:-}" != 1 ]; do
            # The file is empty for a moment while it is written, so the limit never falls.
            case $state in
                asking) limit=7 ;;
                refused) limit=150 ;;
            esac
            ((SECONDS < ${limit:-2})) || break
            sleep 0.2
        done
    fi
    if [ "$ARCHITECTURE" = cluster ]; then bash /etc/darter/join & fi
    exec darter --include /run/darter/server.conf --include /etc/darter/server.conf "$@"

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
  # With ordered pods, a first pod that has no machine, or is a replica that waits for a later pod, would keep the others from starting.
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
        darter/access: 41dcc1db
        darter/files: 44d122c64719915b5293c650b88c25c9001975442a59ffdd1f35310c3f095a48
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
            - {name: NAME, value: darter}
            - {name: ARCHITECTURE, value: single}
            - name: NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            - name: DOMAIN
              value: darter-pods.$(NAMESPACE).svc.cluster.local
            - name: REDISCLI_AUTH
              valueFrom: {secretKeyRef: {name: "darter", key: password}}
            - {name: MAX_CORES, value: "8"}
            - name: POD
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
          command: [bash, /etc/darter/start]
          ports:
            - {name: redis, containerPort: 6379}
            - {name: http, containerPort: 9121}
          # /healthz succeeds while data is loading, so there is no startup probe. The delay is for a new password.
          livenessProbe:
            httpGet: {path: /healthz, port: http}
            initialDelaySeconds: 150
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
            - {name: files, mountPath: /etc/darter/functions, subPath: functions, readOnly: true}
            - {name: files, mountPath: /etc/darter/server.conf, subPath: server.conf, readOnly: true}
            - {name: files, mountPath: /etc/darter/start, subPath: start, readOnly: true}
            - {name: tmp, mountPath: /tmp}
            - {name: auth, mountPath: /auth, readOnly: true}
      volumes:
        - {name: files, configMap: {name: darter, defaultMode: 0555}}
        - {name: run, emptyDir: {medium: Memory}}
        - {name: tmp, emptyDir: {}}
        - {name: auth, secret: {secretName: "darter", optional: false}}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: 8Gi}}
