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
  server.conf: |
    port 6379
    http-port 9121
    dir /data
    save ""
    appendonly yes
    maxmemory 25%
    shutdown-timeout 20
    shutdown-on-sigterm failover
    repl-diskless-sync-delay 0
    client-output-buffer-limit replica 128mb 32mb 60
    cluster-enabled yes
    cluster-node-timeout 5000
    cluster-allow-replica-migration no
    replicas-before-reply 0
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
  share-password: |
    #!/bin/bash
    # Keeps the pods connected while they restart with a new password. The first pod that sees it in the Secret makes all others accept it, and
    # then makes them log in with it. A pod accepts the former password until its restart.
    former=$REDISCLI_AUTH shared=''
    source /etc/darter/functions
    
    # accepts ADDRESS PORT. A server that is down will start with the new password.
    accepts() {
        [[ $(cli "$1" -p "$2" ping) == *WRONGPASS* ]] || return 0
        echo refused >/run/darter/password
        [ "$(REDISCLI_AUTH=$former cli "$1" -p "$2" <<<"acl setuser default $(quoted ">$password")")" = OK ]
    }
    
    # A change closes the Sentinel's links, so one that has the password is left alone.
    switch_sentinel() {
        local used
        used=$(cli "$1" -p 26379 sentinel config get sentinel-pass) && [ "$used" != "$(printf 'sentinel-pass\n%s' "$password")" ] || return 0
        [ "$(cli "$1" -p 26379 <<<"sentinel set $GROUP auth-pass $word")" = OK ] &&
            [ "$(cli "$1" -p 26379 <<<"sentinel config set sentinel-pass $word")" = OK ]
    }
    
    switch_server() {
        local used
        if used=$(cli "$1" config get masterauth); then
            [ "$used" != "$(printf 'masterauth\n%s' "$password")" ] || return 0
            [ "$(cli "$1" <<<"config set masterauth $word")" = OK ] && echo "The pod at $1 logs in with the new password now"
        elif [[ $password != "$former" && $used =~ ^(ERR|NOPERM) ]]; then
            echo "The pod at $1 logs in with the former password until it restarts, so writes may pause then: $used"
        fi
    }
    
    share() {
        local address addresses port word
        addresses=$(getent ahosts "$DOMAIN" | cut -d ' ' -f 1 | sort -u) || return
        [ -s /run/darter/password ] || echo asking >/run/darter/password
        word=$(quoted "$password")
        for address in $addresses; do
            for port in 6379 ${GROUP:+26379}; do accepts "$address" "$port" || return; done
        done
        for address in $addresses; do
            [ -z "${GROUP:-}" ] || switch_sentinel "$address" || return
            switch_server "$address" || return
        done
    }
    
    while :; do
        log_in
        if [ -n "$password" ] && [ "$password" != "$shared" ] && share; then
            former=$password shared=$password
            echo shared >/run/darter/password
        fi
        sleep 2
    done
  join: |
    #!/bin/bash
    # Gives this pod's node its place in the cluster: in a new cluster, as an added pod, and after the loss of its volume.
    source /etc/darter/functions
    PODS=$(</etc/darter/pods) me=${POD##*-}
    first=$((me / SHARD_SIZE * SHARD_SIZE)) orphaned_since=''
    
    # Asks all pods for their nodes, and meets those that don't know this one. `lost` gets the former nodes of this shard's pods.
    look() {
        local pod lines slots
        views=() ids=() addresses=() follows=() owns=() lost='' is_known=yes
        for ((pod = 0; pod < PODS; pod++)); do
            lines=$(nodes $pod) || continue
            grep ' myself,' <<<"$lines" | read -r 'ids[pod]' 'addresses[pod]' _ 'follows[pod]' _ _ _ _ slots
            views[pod]=$lines owns[pod]=$slots
        done
        [ -n "${ids[me]:-}" ] || return
        for pod in "${!views[@]}"; do
            grep -q "^${ids[me]}" <<<"${views[pod]}" || { is_known=''; ask "$me" cluster meet "${addresses[pod]%:6379@*}" 6379 >/dev/null; }
            ((pod / SHARD_SIZE != me / SHARD_SIZE)) || lost+=$(all_lines | grep -F ",$NAME-$pod.$DOMAIN" | grep -v "^${ids[pod]}")$'\n'
        done
        lost_owner=$(awk 'NF > 8 {print; exit}' <<<"$lost")
    }
    all_lines() { printf '%s\n' "${views[@]}"; }
    follow() { ask "$me" cluster replicate "$1" >/dev/null && echo "This node replicates $1 now"; }
    
    # An election needs a majority of the primaries. Only if all pods answer is it certain that the missing ones will never vote.
    promote() {
        local mode=force voters primaries
        voters=$(printf '%s\n' "${owns[@]}" | grep -c .)
        primaries=$(awk 'NF > 8' <<<"${views[$1]}" | wc -l)
        ((${#ids[@]} < PODS || 2 * voters > primaries)) || mode=takeover
        echo "$voters of $primaries primaries answer. CLUSTER FAILOVER ${mode^^} on $NAME-$1: $(ask "$1" cluster failover $mode)"
    }
    
    # Replicas that have restarted, too, would wait for their primary, whose data is gone.
    replace_lost_owner() {
        local id=${lost_owner%% *} pod best range
        best=$(for pod in "${!ids[@]}"; do
            [ "${follows[pod]}" != "$id" ] || echo "$(ask "$pod" info replication | grep -oP '^master_repl_offset:\K\d+') $pod"
        done | sort -n | tail -n 1)
        if [ -n "$best" ]; then
            ((SECONDS - ${orphaned_since:=$SECONDS} < 15)) || { orphaned_since=''; promote "${best##* }"; }
        elif ((me == first && ${#ids[@]} == PODS)); then
            echo "No replica is left of $id. Its keys are lost, and this node takes its slots"
            ask "$me" cluster forget "$id" >/dev/null
            ranges=()
            for range in $(cut -d ' ' -f 9- <<<"$lost_owner"); do ranges+=("${range%-*}" "${range#*-}"); done
            ask "$me" cluster addslotsrange "${ranges[@]}" && ask "$me" cluster bumpepoch
        fi
    }
    
    # Succeeds if this node has its role already.
    has_role() {
        local pod shards=$((PODS / SHARD_SIZE)) shard=$((me / SHARD_SIZE))
        [ "${follows[me]}${owns[me]}" = - ] || return 0
        for ((pod = first; pod < first + SHARD_SIZE; pod++)); do
            [ -z "${owns[pod]:-}" ] || { follow "${ids[pod]}"; return 1; }
        done
        for ((pod = first; pod < first + SHARD_SIZE; pod++)); do [ -n "${ids[pod]:-}" ] || return; done
        [ -z "$lost_owner" ] || { replace_lost_owner; return 1; }
        # The first pod of a shard without slots is its primary. Only if all pods answer is it certain that slots have no owner.
        ((me == first)) || { follow "${ids[first]}"; return 1; }
        ((${#ids[@]} == PODS)) || return
        local low=$((16384 * shard / shards)) high=$((16384 * (shard + 1) / shards - 1))
        all_lines | awk -v low=$low -v high=$high '
            {for (at = 9; at <= NF; at++) if ($at !~ /\[/ && (last = split($at, ends, "-")) && ends[1] <= high && ends[last] >= low) owned = 1}
            END {exit !owned}' || ask "$me" cluster addslotsrange $low $high >/dev/null
    }
    
    # Succeeds if no pod knows a lost node any more.
    is_tidy() {
        local id pod former
        former=$(cut -d ' ' -f 1 <<<"$lost" | sort -u)
        [ -z "$lost_owner" ] || [ -n "${owns[me]}" ] || return
        for id in $former; do
            echo "Forgetting $id, whose volume is lost"
            for pod in "${!ids[@]}"; do
                [ "${follows[pod]}" != "$id" ] || ask "$pod" cluster replicate "${ids[me]}" >/dev/null
                ask "$pod" cluster forget "$id" >/dev/null
            done
        done
        [ -z "$former" ]
    }
    
    has_joined() { look && has_role && is_tidy && [ -n "$is_known" ] && serves "$me"; }
    await "this node has its place in a working cluster" has_joined
  # A change of this alone restarts no pod.
  pods: "6"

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
  # With ordered pods, a first pod that has no machine, or is a replica that waits for a later pod, would keep the others from starting.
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
        darter/access: 41dcc1db
        darter/files: 6eb6b866ec50585fac5f5a081f60a7b2c63a1163917bcd977f6fe02f0ce1aeca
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
            - {name: ARCHITECTURE, value: cluster}
            - {name: SHARD_SIZE, value: "2"}
            - name: NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            - name: DOMAIN
              value: darter-pods.$(NAMESPACE).svc.cluster.local
            - name: REDISCLI_AUTH
              valueFrom: {secretKeyRef: {name: "darter", key: password}}
            - {name: MAX_CORES, value: "8"}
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
            - {name: files, mountPath: /etc/darter/join, subPath: join, readOnly: true}
            - {name: files, mountPath: /etc/darter/server.conf, subPath: server.conf, readOnly: true}
            - {name: files, mountPath: /etc/darter/share-password, subPath: share-password, readOnly: true}
            - {name: files, mountPath: /etc/darter/start, subPath: start, readOnly: true}
            - {name: files, mountPath: /etc/darter/pods, subPath: pods, readOnly: true}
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

---
# Source: darter/templates/rollout-policy.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: darter.availability
  labels:
    app.kubernetes.io/name: darter
    app.kubernetes.io/instance: "darter"
  annotations:
    # An API server stops watching StatefulSets with the last such policy, and later policies see nothing until it restarts.
    helm.sh/resource-policy: keep
spec:
  matchConstraints:
    resourceRules: [{apiGroups: [""], apiVersions: [v1], resources: [pods], operations: [DELETE]}]
    objectSelector:
      matchLabels:
        app.kubernetes.io/name: darter
        app.kubernetes.io/instance: "darter"
        app.kubernetes.io/component: server
  matchConditions:
    # The controller's user differs between clusters. But kubectl and the garbage collector name a propagation policy, and it does not.
    - name: by-the-controller
      expression: "!has(request.options.propagationPolicy)"
    # A pod that is down may need the update to recover. One that is preempted or evicted has to leave its machine.
    - name: of-a-working-pod
      expression: >-
        !has(oldObject.metadata.deletionTimestamp) && has(oldObject.status.conditions) &&
        oldObject.status.conditions.exists(condition, condition.type == 'Ready' && condition.status == 'True') &&
        !oldObject.status.conditions.exists(condition, condition.type == 'DisruptionTarget' && condition.status == 'True')
  variables:
    - name: number
      expression: int(request.name.substring(request.name.lastIndexOf('-') + 1))
  paramKind: {apiVersion: apps/v1, kind: StatefulSet}
  validations:
    - expression: >-
        variables.number >= params.spec.replicas ||
        params.status.?observedGeneration.orValue(0) == params.metadata.generation &&
        params.status.?availableReplicas.orValue(0) == params.spec.replicas && params.status.replicas == params.spec.replicas
      message: The rollout waits until all pods are available. If a pod needs the update to become ready, delete that pod
---
# Source: darter/templates/rollout-policy.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: darter.terminations
  labels:
    app.kubernetes.io/name: darter
    app.kubernetes.io/instance: "darter"
spec:
  matchConstraints:
    resourceRules: [{apiGroups: [""], apiVersions: [v1], resources: [pods], operations: [DELETE]}]
    objectSelector:
      matchLabels:
        app.kubernetes.io/name: darter
        app.kubernetes.io/instance: "darter"
        app.kubernetes.io/component: server
  matchConditions:
    # The controller's user differs between clusters. But kubectl and the garbage collector name a propagation policy, and it does not.
    - name: by-the-controller
      expression: "!has(request.options.propagationPolicy)"
    # A pod that is down may need the update to recover. One that is preempted or evicted has to leave its machine.
    - name: of-a-working-pod
      expression: >-
        !has(oldObject.metadata.deletionTimestamp) && has(oldObject.status.conditions) &&
        oldObject.status.conditions.exists(condition, condition.type == 'Ready' && condition.status == 'True') &&
        !oldObject.status.conditions.exists(condition, condition.type == 'DisruptionTarget' && condition.status == 'True')
  variables:
    - name: number
      expression: int(request.name.substring(request.name.lastIndexOf('-') + 1))
  paramKind: {apiVersion: v1, kind: Pod}
  validations:
    - expression: >-
        !has(params.metadata.deletionTimestamp) ||
        int(params.metadata.name.substring(params.metadata.name.lastIndexOf('-') + 1)) > variables.number ||
        !params.status.?conditions.orValue([]).exists(condition, condition.type == 'Ready' && condition.status == 'True')
      message: The rollout waits for another pod that is ending
---
# Source: darter/templates/rollout-policy.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: darter.availability
  labels:
    app.kubernetes.io/name: darter
    app.kubernetes.io/instance: "darter"
  annotations:
    # An API server stops watching StatefulSets with the last such policy, and later policies see nothing until it restarts.
    helm.sh/resource-policy: keep
spec:
  policyName: darter.availability
  validationActions: [Deny]
  paramRef:
    parameterNotFoundAction: Allow
    name: darter
---
# Source: darter/templates/rollout-policy.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: darter.terminations
  labels:
    app.kubernetes.io/name: darter
    app.kubernetes.io/instance: "darter"
spec:
  policyName: darter.terminations
  validationActions: [Deny]
  paramRef:
    parameterNotFoundAction: Allow
    selector:
      matchLabels:
        app.kubernetes.io/name: darter
        app.kubernetes.io/instance: "darter"
        app.kubernetes.io/component: server
---
# Source: darter/templates/jobs.yaml
apiVersion: batch/v1
kind: Job
metadata:
  name: darter-slots
  labels:
    app.kubernetes.io/name: darter
    app.kubernetes.io/instance: "darter"
  annotations:
    helm.sh/hook: post-install,post-upgrade,post-rollback
    helm.sh/hook-weight: "0"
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
      restartPolicy: Never
      containers:
        - name: settle
          image: "darter:latest"
          imagePullPolicy: IfNotPresent
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          env:
            - {name: NAME, value: darter}
            - {name: ARCHITECTURE, value: cluster}
            - {name: SHARD_SIZE, value: "2"}
            - name: NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            - name: DOMAIN
              value: darter-pods.$(NAMESPACE).svc.cluster.local
            - {name: PODS, value: "6"}
          command:
            - bash
            - -c
            - |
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
              
              # After an installation, an upgrade or a rollback: makes all pods forget the removed ones, and spreads the slots evenly.
              # Servers and Sentinels outside the release may take part, too.
              patience=900
              
              knows_only_its_nodes() {
                  local lines id slots link
                  lines=$(nodes "$1") || return
                  while read -r id _ _ _ _ _ _ link slots; do
                      # The volume of a pod that was removed for a time may list nodes that are long gone.
                      [[ $link$slots != disconnected || $current == *$id* ]] || ask "$1" cluster forget "$id"
                  done <<<"$lines"
                  lines=$(grep -F ".$DOMAIN" <<<"$lines")
                  # A replica that still counts as an empty primary would get slots.
                  (($(wc -l <<<"$lines") == PODS && $(grep -c '[ ,]slave[ ,]' <<<"$lines") == PODS - PODS / SHARD_SIZE)) && [[ $lines != *fail[?\ ,]* ]]
              }
              id_of() { nodes "$1" | grep ' myself,' | cut -d ' ' -f 1; }
              is_cluster_whole() { current=$(on_all id_of) && on_all knows_only_its_nodes && on_all serves && on_all is_idle; }
              manage() { /usr/bin/redis-cli "${tls[@]}" --cluster "$1" "$NAME-0.$DOMAIN:6379" "${@:2}"; }
              
              # Sentinels that are gone would count against each majority. One Sentinel at a time learns its group anew.
              knows_only_its_group() {
                  local servers sentinels hosts known
                  servers=$(ask_sentinel "$1" master && ask_sentinel "$1" replicas) && sentinels=$(ask_sentinel "$1" sentinels) || return
                  # A former pod may be known by its address only. An outside server that this Sentinel can't reach returns after each reset.
                  if [ -z "${was_reset[$1]:-}" ] && field '\(ip\|flags\)' <<<"$servers"$'\n'"$sentinels" | paste - - | grep -ivF ".$DOMAIN" | grep -q s_down; then
                      reset_sentinel "$1"
                      return 1
                  fi
                  for hosts in "$(field ip <<<"$sentinels"; echo "$NAME-$1.$DOMAIN")" "$(field ip <<<"$servers")"; do
                      known=$(number_in "$hosts" | sort -n)
                      [ "$known" != "$(seq 0 $((PODS - 1)))" ] || continue
                      if [[ -n $(uniq -d <<<"$known") || $(tail -n 1 <<<"$known") -ge $PODS ]]; then reset_sentinel "$1"; fi
                      return 1
                  done
              }
              reset_sentinel() { ask_sentinel "$1" reset && was_reset[$1]=yes && sleep 3; }
              
              if [ "$ARCHITECTURE" = sentinel ]; then
                  require "each Sentinel knows exactly $PODS pods" on_all knows_only_its_group
                  exit
              fi
              require "the cluster serves with exactly $PODS nodes" is_cluster_whole
              primaries=$(nodes 0 | grep '[ ,]master[ ,]') || exit
              if grep -vF ".$DOMAIN" <<<"$primaries"; then
                  echo "These primaries are outside the release, so no slots are moved"
                  [[ $(awk 'NF == 8' <<<"$primaries") != *".$DOMAIN"* ]] || fail "A primary of the release has no slots: move some to it"
                  exit
              fi
              # Only moves by hand can leave slots open.
              [[ $(manage check) != *"slots are open"* ]] || manage fix --cluster-yes || exit
              # New pods only add memory. A cache that evicts all the time must still be able to use them.
              interruptible darter cluster rebalance --risk-evictions "$NAME-0.$DOMAIN:6379" "${tls[@]}"
            - settle
          resources:
            requests: {cpu: 100m, memory: 64Mi}
            limits: {memory: 128Mi}
          volumeMounts:
            - {name: tmp, mountPath: /tmp}
            - {name: auth, mountPath: /auth, readOnly: true}
      volumes:
        - {name: tmp, emptyDir: {}}
        - {name: auth, secret: {secretName: "darter", optional: false}}
