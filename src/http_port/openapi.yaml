# Served as JSON at /api/v1. tests/processes/openapi checks it against the routes and responses of real nodes.
#
# Response schemas stay open, so that clients accept the fields of newer releases. For the same reason, a set of
# values that may grow is an `x-extensible-enum`. The tests treat both as closed.
openapi: 3.1.0
info:
  title: raft-namesrv HTTP API
  version: set by the node
  summary: Health, state and operations of a replicated nameserver for Apache RocketMQ
  description: |
    Every node serves this API. Routes, KV entries, cluster settings, broker drains and address views are changed
    through the RocketMQ port, not over HTTP.

    New fields may be added to any response, and new values to any `x-extensible-enum`. Every GET route also
    accepts HEAD.

    With `aclMode=enforce`, a user and no `aclOpenReads`, every route under `/api/v1/` but `status`, `cluster`,
    `controller` and `openapi.json` answers 401 without a token or a user's signature. On a loopback port, so does every
    route of `/api/v1` under a foreign host name without a token.

    Errors are one line of plain text, whose wording may change. An unknown path (404) or a wrong method (405)
    returns a `RoutingError` instead. Both are checked after the token, which all methods but GET, HEAD and OPTIONS need.
  license: {name: Apache-2.0, identifier: Apache-2.0}
tags:
  - {name: health, description: "Probes, metrics and discovery"}
  - {name: nodes, description: "The nodes and their settings"}
  - {name: tables, description: "Routes, brokers and KV entries, from the node's own tables"}
  - {name: history, description: "What changed, when, and at whose request"}
  - {name: operations, description: "Changes to the cluster. After a timeout, one may still take effect."}
  - {name: controller, description: "Failover of brokers in controller mode"}
  - {name: users, description: "The users of the RocketMQ port, and the audit log"}
security: []

paths:
  /:
    get:
      operationId: getPage
      tags: [health]
      summary: The web page, which loads its scripts and styles from /page/
      responses:
        "200":
          description: The page
          content: {text/html: {schema: {type: string}}}
        default: {$ref: "#/components/responses/Error"}
    options:
      operationId: checkRoot
      tags: [health]
      summary: The same as GET /readyz, for HAProxy's default check
      responses: &readiness
        "200": {$ref: "#/components/responses/Ready"}
        "503": {$ref: "#/components/responses/Unavailable"}
        default: {$ref: "#/components/responses/Error"}

  /livez:
    get:
      operationId: getLiveness
      tags: [health]
      summary: Succeeds while the process runs, with or without a leader
      responses: &liveness
        "200":
          description: The process runs
          content: {text/plain: {schema: {type: string}}}
        default: {$ref: "#/components/responses/Error"}
    options:
      operationId: checkLiveness
      tags: [health]
      summary: The same as GET, for HAProxy
      responses: *liveness

  /readyz:
    get:
      operationId: getReadiness
      tags: [health]
      summary: Succeeds if clients should use this node
      responses: *readiness
    options:
      operationId: checkReadiness
      tags: [health]
      summary: The same as GET, for HAProxy
      responses: *readiness

  /metrics:
    get:
      operationId: getMetrics
      tags: [health]
      summary: This node's metrics
      responses:
        "200":
          description: The Prometheus text format
          content: {text/plain: {schema: {type: string}}}
        default: {$ref: "#/components/responses/Error"}

  /rocketmq/:
    get:
      operationId: listNameservers
      tags: [health]
      summary: The nameserver list, as RocketMQ fetches it from an address server
      responses: &nameservers
        "200":
          description: The RocketMQ addresses of all members, including those that are down, separated by `;`
          content: {text/plain: {schema: {type: string}}}
        "503": {$ref: "#/components/responses/Unavailable"}
        default: {$ref: "#/components/responses/Error"}

  /rocketmq/{subgroup}:
    get:
      operationId: listNameserversOfSubgroup
      tags: [health]
      summary: The same list, for any subgroup
      parameters:
        - {name: subgroup, in: path, required: true, schema: {type: string}, description: "Clients use `nsaddr`."}
      responses: *nameservers

  /api/v1:
    get:
      operationId: getApi
      tags: [health]
      summary: This document
      responses: &document
        "200":
          description: An OpenAPI 3.1 document
          content: {application/json: {schema: {type: object, additionalProperties: true}}}
        default: {$ref: "#/components/responses/Error"}

  /api/v1/openapi.json:
    get:
      operationId: getOpenApi
      tags: [health]
      summary: This document, for tools that expect a file name
      responses: *document

  /api/v1/status:
    get:
      operationId: getStatus
      tags: [nodes]
      summary: This node's status
      parameters:
        - $ref: "#/components/parameters/hash"
      responses:
        "200": {$ref: "#/components/responses/Status"}
        "400": {$ref: "#/components/responses/Invalid"}
        default: {$ref: "#/components/responses/Error"}

  /api/v1/cluster:
    get:
      operationId: getCluster
      tags: [nodes]
      summary: The status of every member, and the cluster's alerts. Needs no leader.
      parameters:
        - $ref: "#/components/parameters/hash"
        - name: timeoutMs
          in: query
          description: How long to wait for the other members. Values above 30,000 count as 30,000.
          schema: {type: integer, minimum: 0, default: 1500}
      responses:
        "200":
          description: The cluster
          content: {application/json: {schema: {$ref: "#/components/schemas/Cluster"}}}
        "400": {$ref: "#/components/responses/Invalid"}
        default: {$ref: "#/components/responses/Error"}

  /api/v1/settings:
    get:
      operationId: getSettings
      tags: [nodes]
      summary: The cluster settings with their defaults, and the node settings that request code 319 shows
      responses:
        "200":
          description: The settings
          content: {application/json: {schema: {$ref: "#/components/schemas/Settings"}}}
        default: {$ref: "#/components/responses/Error"}

  /api/v1/config:
    get:
      operationId: getConfig
      tags: [nodes]
      summary: The effective settings, without secrets
      responses:
        "200":
          description: The settings
          content: {application/json: {schema: {$ref: "#/components/schemas/Config"}}}
        default: {$ref: "#/components/responses/Error"}

  /api/v1/log:
    get:
      operationId: getLog
      tags: [nodes]
      summary: The last MiB of this process's log
      security: [token: []]
      responses:
        "200":
          description: Log lines
          content: {text/plain: {schema: {type: string}}}
        "401": {$ref: "#/components/responses/Unauthorized"}
        default: {$ref: "#/components/responses/Error"}

  /api/v1/backup:
    get:
      operationId: getBackup
      tags: [nodes]
      summary: A backup of the replicated state
      description: Returns 503 without a leader, unless `stale` is set, and while two backups are running.
      security: [token: []]
      parameters:
        - name: stale
          in: query
          description: Back up what this node has applied, without contacting the leader.
          schema: {type: boolean, default: false}
      responses:
        "200":
          description: A backup file. It contains the users' secrets.
          content: {application/octet-stream: {}}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "503": {$ref: "#/components/responses/Unavailable"}
        default: {$ref: "#/components/responses/Error"}

  /api/v1/backup/schedule:
    post:
      operationId: reportScheduledBackup
      tags: [operations]
      summary: Record a run of a scheduled backup, for the alert on a backup that is too old
      security: [token: []]
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [maxAgeSeconds]
              additionalProperties: false
              properties: &schedule
                maxAgeSeconds: {type: integer, minimum: 1, description: "The age at which the newest backup is too old"}
                stored: {type: boolean, default: false, description: "Whether the job has just stored a backup"}
      responses:
        "200":
          description: The request
          content: {application/json: {schema: {type: object, required: [maxAgeSeconds, stored], properties: *schedule}}}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "409": {$ref: "#/components/responses/Failed"}
        4XX: {$ref: "#/components/responses/InvalidBody"}
        default: {$ref: "#/components/responses/Error"}

  /api/v1/route:
    get:
      operationId: getRoute
      tags: [tables]
      summary: A topic's route on this node, ready or not
      parameters:
        - $ref: "#/components/parameters/topic"
      responses:
        "200":
          description: The route
          headers: &stale
            x-stale: {$ref: "#/components/headers/Stale"}
          content: {application/json: {schema: {$ref: "#/components/schemas/RouteLookup"}}}
        "400": {$ref: "#/components/responses/Invalid"}
        default: {$ref: "#/components/responses/Error"}

  /api/v1/cluster/route:
    get:
      operationId: compareRoutes
      tags: [tables]
      summary: A topic's route on every member
      parameters:
        - $ref: "#/components/parameters/topic"
      responses:
        "200":
          description: One element per member
          content:
            application/json:
              schema:
                type: array
                items:
                  allOf:
                    - $ref: "#/components/schemas/MemberAnswer"
                    - properties:
                        answer: {$ref: "#/components/schemas/RouteLookup"}
        "400": {$ref: "#/components/responses/Invalid"}
        default: {$ref: "#/components/responses/Error"}

  /api/v1/topics:
    get:
      operationId: listTopics
      tags: [tables]
      summary: A page of this node's topics, ready or not
      parameters: &topicParameters
        - $ref: "#/components/parameters/search"
        - {name: after, in: query, schema: {type: string}, description: "The name of the previous page's last topic"}
        - name: afterValue
          in: query
          description: That topic's value in the `sort` column; 0 or 1 for `writable`
          schema: {type: integer, default: 0}
        - name: sort
          in: query
          description: Sort by this column, then by name in natural order. By default, names are compared by bytes.
          schema: {type: string, enum: [name, brokerNames, readQueues, writeQueues, writable]}
        - $ref: "#/components/parameters/descending"
        - {name: hideSystem, in: query, schema: {type: boolean, default: false}, description: "Omit the class `system`."}
        - {name: hideRetry, in: query, schema: {type: boolean, default: false}, description: "Omit the class `retry`."}
        - name: unwritable
          in: query
          description: Select only topics without a writable queue.
          schema: {type: boolean, default: false}
        - {name: broker, in: query, schema: {type: string}, description: "Select only the topics on this broker name."}
      responses:
        "200":
          description: The page
          headers: *stale
          content: {application/json: {schema: {$ref: "#/components/schemas/TopicPage"}}}
        "400": {$ref: "#/components/responses/Invalid"}
        default: {$ref: "#/components/responses/Error"}

  /api/v1/cluster/topics:
    get:
      operationId: compareTopics
      tags: [tables]
      summary: A page of topics from every member
      parameters: *topicParameters
      responses:
        "200":
          description: One element per member
          content:
            application/json:
              schema:
                type: array
                items:
                  allOf:
                    - $ref: "#/components/schemas/MemberAnswer"
                    - properties:
                        answer: {$ref: "#/components/schemas/TopicPage"}
        "400": {$ref: "#/components/responses/Invalid"}
        default: {$ref: "#/components/responses/Error"}

  /api/v1/brokers:
    get:
      operationId: listBrokers
      tags: [tables]
      summary: The registered broker processes
      parameters: &freshness
        - $ref: "#/components/parameters/stale"
        - $ref: "#/components/parameters/linearizable"
      responses:
        "200":
          description: The processes, sorted by cluster and address
          headers: *stale
          content: {application/json: {schema: {type: array, items: {$ref: "#/components/schemas/Broker"}}}}
        "400": {$ref: "#/components/responses/Invalid"}
        "503": {$ref: "#/components/responses/Unavailable"}
        default: {$ref: "#/components/responses/Error"}

  /api/v1/fleet:
    get:
      operationId: getFleet
      tags: [tables]
      summary: The health of broker names and topics
      parameters:
        - {name: marked, in: query, schema: {type: boolean, default: false}, description: "Select only names with a mark."}
        - {name: broker, in: query, schema: {type: string}, description: "Select only this broker name."}
        - {name: topic, in: query, schema: {type: string}, description: "Select only the names that host this topic."}
        - $ref: "#/components/parameters/stale"
        - $ref: "#/components/parameters/linearizable"
      responses:
        "200":
          description: The fleet
          headers: *stale
          content: {application/json: {schema: {$ref: "#/components/schemas/Fleet"}}}
        "400": {$ref: "#/components/responses/Invalid"}
        "503": {$ref: "#/components/responses/Unavailable"}
        default: {$ref: "#/components/responses/Error"}

  /api/v1/views:
    get:
      operationId: listViews
      tags: [tables]
      summary: The address views
      parameters: *freshness
      responses:
        "200":
          description: The views, sorted by name
          headers: *stale
          content: {application/json: {schema: {type: array, items: {$ref: "#/components/schemas/AddressView"}}}}
        "400": {$ref: "#/components/responses/Invalid"}
        "503": {$ref: "#/components/responses/Unavailable"}
        default: {$ref: "#/components/responses/Error"}

  /api/v1/kv:
    get:
      operationId: getKv
      tags: [tables]
      summary: All KV entries
      parameters:
        - $ref: "#/components/parameters/stale"
        - $ref: "#/components/parameters/linearizable"
        - {name: namespacesOnly, in: query, schema: {type: boolean}, description: "Leave every namespace empty."}
      responses:
        "200":
          description: The entries of each namespace
          headers: *stale
          content:
            application/json:
              schema: {type: object, additionalProperties: {type: object, additionalProperties: {type: string}}}
        "400": {$ref: "#/components/responses/Invalid"}
        "503": {$ref: "#/components/responses/Unavailable"}
        default: {$ref: "#/components/responses/Error"}

  /api/v1/topics/lost:
    get:
      operationId: listLostTopics
      tags: [tables]
      summary: A page of the topics that lost their last route with a broker, as far as this node remembers
      parameters:
        - $ref: "#/components/parameters/search"
        - $ref: "#/components/parameters/offset"
        - {name: broker, in: query, schema: {type: string}, description: "Select only those of this broker name."}
      responses:
        "200":
          description: The page
          headers: *stale
          content: {application/json: {schema: {$ref: "#/components/schemas/LostTopicPage"}}}
        "400": {$ref: "#/components/responses/Invalid"}
        default: {$ref: "#/components/responses/Error"}

  /api/v1/kv/entries:
    get:
      operationId: listKvEntries
      tags: [tables]
      summary: A page of this node's KV entries, ready or not. The search ignores values.
      parameters:
        - $ref: "#/components/parameters/search"
        - $ref: "#/components/parameters/offset"
        - name: sort
          in: query
          description: Sort by this column in natural order. By default, namespace and key are compared by bytes.
          schema: {type: string, enum: [namespace, key]}
        - $ref: "#/components/parameters/descending"
      responses:
        "200":
          description: The page
          headers: *stale
          content: {application/json: {schema: {$ref: "#/components/schemas/KvPage"}}}
        "400": {$ref: "#/components/responses/Invalid"}
        default: {$ref: "#/components/responses/Error"}

  /api/v1/changes:
    get:
      operationId: listChanges
      tags: [history]
      summary: A page of the history, newest first
      parameters:
        - $ref: "#/components/parameters/search"
        - $ref: "#/components/parameters/offset"
        - name: sections
          in: query
          description: Select only these sections, separated by commas.
          explode: false
          schema: {type: array, items: {$ref: "#/components/schemas/Section"}}
      responses:
        "200":
          description: The page
          headers: *stale
          content: {application/json: {schema: {$ref: "#/components/schemas/ChangePage"}}}
        "400": {$ref: "#/components/responses/Invalid"}
        default: {$ref: "#/components/responses/Error"}

  /api/v1/history:
    get:
      operationId: getHistory
      tags: [history]
      summary: The history of one subject or section
      description: Needs exactly one of `about`, `setting`, `user`, `view`, `section`, or `namespace` with `key`.
      parameters:
        - {name: about, in: query, schema: {type: string}, description: "A topic, a broker name, or a broker's `ip:port`"}
        - {name: setting, in: query, schema: {type: string}, description: "A cluster setting"}
        - {name: user, in: query, schema: {type: string}, description: "A user's access key"}
        - {name: view, in: query, schema: {type: string}, description: "The name of an address view"}
        - {name: section, in: query, schema: {$ref: "#/components/schemas/Section"}, description: "A whole section"}
        - {name: namespace, in: query, schema: {type: string}, description: "The namespace of a KV entry"}
        - {name: key, in: query, schema: {type: string}, description: "The key of a KV entry"}
        - {name: allTopics, in: query, schema: {type: boolean}, description: "Name all of `lostTopics`."}
        - name: limit
          in: query
          description: Return only this many of the newest records.
          schema: {type: integer, minimum: 0, default: 100}
      responses:
        "200":
          description: The history
          headers: *stale
          content: {application/json: {schema: {$ref: "#/components/schemas/History"}}}
        "400": {$ref: "#/components/responses/Invalid"}
        "503": {$ref: "#/components/responses/Unavailable"}
        default: {$ref: "#/components/responses/Error"}

  /api/v1/watch:
    get:
      operationId: watch
      tags: [history]
      summary: A stream of changes
      description: Returns 503 if the node has no leader, or already serves as many watches as it can.
      parameters:
        - name: from
          in: query
          description: The revision you have. The stream starts after it; the default is now.
          schema: {type: integer, minimum: 0}
        - name: clusterId
          in: query
          description: From the `start` event. Send it when you resume, so that a new cluster rejects the old revision.
          schema: {type: string}
        - {name: topic, in: query, schema: {type: string}, description: "Watch only this topic and its brokers."}
        - {name: typed, in: query, schema: {type: boolean}, description: "Send `events` instead of `changes`, as the Rust client needs."}
        - {name: Last-Event-ID, in: header, schema: {type: integer, minimum: 0}, description: "Overrides `from`."}
      responses:
        "200":
          description: Server-sent events. Each one's `data` is a `WatchEvent`, and its `id` the revision to resume from.
          content:
            text/event-stream:
              schema: {type: string}
              x-event-data: {$ref: "#/components/schemas/WatchEvent"}
        "400": {$ref: "#/components/responses/Invalid"}
        "409":
          description: The revision is not from this cluster, or was lost in a restore
          content: {text/plain: {schema: {type: string}}}
        "410":
          description: The revision is compacted
          content: {text/plain: {schema: {type: string}}}
        "503": {$ref: "#/components/responses/Unavailable"}
        default: {$ref: "#/components/responses/Error"}

  /api/v1/members:
    post:
      operationId: changeMembers
      tags: [operations]
      summary: Change the members. Responds once the change is complete, or after 110 s.
      security: [token: []]
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: "#/components/schemas/MemberChange"}}}
      responses:
        "200":
          description: The members
          content: {application/json: {schema: {type: array, items: {$ref: "#/components/schemas/Member"}}}}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "409": {$ref: "#/components/responses/Failed"}
        4XX: {$ref: "#/components/responses/InvalidBody"}
        default: {$ref: "#/components/responses/Error"}

  /api/v1/transfer:
    post:
      operationId: transferLeadership
      tags: [operations]
      summary: Transfer leadership
      security: [token: []]
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              properties:
                to: {type: [integer, "null"], description: "The new leader's ID; by default, any voter"}
      responses:
        "200":
          description: Leadership has moved
          content:
            application/json:
              schema:
                type: object
                required: [leader]
                properties:
                  leader: {type: integer, description: "The new leader's ID"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "409": {$ref: "#/components/responses/Failed"}
        4XX: {$ref: "#/components/responses/InvalidBody"}
        default: {$ref: "#/components/responses/Error"}

  /api/v1/drain:
    post:
      operationId: drainNode
      tags: [operations]
      summary: Drain this node. Responds once leadership has moved and the clients have left.
      security: [token: []]
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              properties:
                force: {type: boolean, default: false, description: "Drain even the last ready node."}
      responses:
        "200": {$ref: "#/components/responses/Status"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "409": {$ref: "#/components/responses/Failed"}
        4XX: {$ref: "#/components/responses/InvalidBody"}
        default: {$ref: "#/components/responses/Error"}
    delete:
      operationId: undrainNode
      tags: [operations]
      summary: Let this node accept clients again
      security: [token: []]
      responses:
        "200": {$ref: "#/components/responses/Status"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        default: {$ref: "#/components/responses/Error"}

  /api/v1/alerts:
    post:
      operationId: acknowledgeAlert
      tags: [operations]
      summary: Acknowledge an alert on all nodes, or withdraw the acknowledgment
      security: [token: []]
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [key, seconds]
              additionalProperties: false
              properties: &acknowledgment
                key: {type: string, description: "A key from `/api/v1/cluster`, other than `no-quorum`"}
                seconds: {type: integer, minimum: 0, maximum: 2592000, description: "The duration; 0 withdraws."}
      responses:
        "200":
          description: The request
          content: {application/json: {schema: {type: object, required: [key, seconds], properties: *acknowledgment}}}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "409": {$ref: "#/components/responses/Failed"}
        4XX: {$ref: "#/components/responses/InvalidBody"}
        default: {$ref: "#/components/responses/Error"}

  /api/v1/controller:
    get:
      operationId: getController
      tags: [controller]
      summary: The controlled groups. Needs a leader.
      parameters:
        - {name: broker, in: query, schema: {type: string}, description: "Select only this broker name."}
        - {name: allTopics, in: query, schema: {type: boolean, default: false}, description: "List every hidden and uncopied topic, instead of the first ten of each list."}
      responses:
        "200":
          description: The controller's state
          content: {application/json: {schema: {$ref: "#/components/schemas/Controller"}}}
        "400": {$ref: "#/components/responses/Invalid"}
        "409": {$ref: "#/components/responses/Failed"}
        "503": {$ref: "#/components/responses/Unavailable"}
        default: {$ref: "#/components/responses/Error"}

  /api/v1/controller/elect:
    post:
      operationId: electMaster
      tags: [controller]
      summary: Switch a group over to another replica
      security: [token: []]
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: "#/components/schemas/Election"}}}
      responses: &groupChange
        "200":
          description: What changed
          content: {application/json: {schema: {$ref: "#/components/schemas/GroupChange"}}}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "409": {$ref: "#/components/responses/Failed"}
        4XX: {$ref: "#/components/responses/InvalidBody"}
        "503": {$ref: "#/components/responses/Unavailable"}
        default: {$ref: "#/components/responses/Error"}

  /api/v1/controller/import:
    post:
      operationId: importGroup
      tags: [controller]
      summary: Copy a group's state from another controller
      security: [token: []]
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: "#/components/schemas/Import"}}}
      responses: *groupChange

  /api/v1/controller/maintenance:
    post:
      operationId: maintainGroup
      tags: [controller]
      summary: Pause elections, exclude a replica from them, or prepare one to stop
      security: [token: []]
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: "#/components/schemas/MaintenanceRequest"}}}
      responses:
        "200":
          description: What changed
          content: {application/json: {schema: {$ref: "#/components/schemas/MaintenanceResult"}}}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "409": {$ref: "#/components/responses/Failed"}
        4XX: {$ref: "#/components/responses/InvalidBody"}
        "503": {$ref: "#/components/responses/Unavailable"}
        default: {$ref: "#/components/responses/Error"}

  /api/v1/users:
    get:
      operationId: listUsers
      tags: [users]
      summary: The users, without their secrets
      security: [token: []]
      parameters: *freshness
      responses:
        "200": {$ref: "#/components/responses/Users"}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "503": {$ref: "#/components/responses/Unavailable"}
        default: {$ref: "#/components/responses/Error"}
    post:
      operationId: changeUser
      tags: [users]
      summary: Add, replace or delete a user
      security: [token: []]
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: "#/components/schemas/UserChange"}}}
      responses:
        "200": {$ref: "#/components/responses/Users"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "409": {$ref: "#/components/responses/Failed"}
        4XX: {$ref: "#/components/responses/InvalidBody"}
        default: {$ref: "#/components/responses/Error"}

  /api/v1/requests:
    get:
      operationId: listRequests
      tags: [users]
      summary: The audit log of every member, since its start
      security: [token: []]
      parameters:
        - name: refused
          in: query
          description: Select requests that were or would be refused, instead of allowed ones.
          schema: {type: boolean, default: false}
        - {name: about, in: query, schema: {type: string}, description: "Part of a user, address or subject"}
        - name: limit
          in: query
          description: Return only this many of each member's newest records.
          schema: {type: integer, minimum: 0}
      responses:
        "200":
          description: One element per member
          content:
            application/json:
              schema:
                type: array
                items:
                  allOf:
                    - $ref: "#/components/schemas/MemberAnswer"
                    - properties:
                        answer: {type: array, items: {$ref: "#/components/schemas/AuditRecord"}}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        default: {$ref: "#/components/responses/Error"}

components:
  securitySchemes:
    token:
      type: http
      scheme: bearer
      description: A token from `raft-namesrv token`. With `httpTrustLoopback=true`, programs on the node's host need none.

  parameters:
    hash:
      name: hash
      in: query
      description: Add `stateHash`, which is slow to compute.
      schema: {type: boolean, default: false}
    stale:
      name: stale
      in: query
      description: Respond even if the node is not ready.
      schema: {type: boolean, default: false}
    linearizable:
      name: linearizable
      in: query
      description: Include every acknowledged write, or return 503.
      schema: {type: boolean, default: false}
    topic: {name: topic, in: query, required: true, schema: {type: string}, description: "The topic's name"}
    search: {name: search, in: query, schema: {type: string}, description: "A substring to match, ignoring case"}
    offset: {name: offset, in: query, schema: {type: integer, minimum: 0, default: 0}, description: "Items to skip"}
    descending: {name: descending, in: query, schema: {type: boolean, default: false}, description: "Reverse the order."}

  headers:
    Stale:
      description: Present if the node may lack acknowledged writes
      schema: {type: string, const: "true"}
    ErrorCode:
      description: >-
        Present on some errors. After `outcome-unknown`, the change may have been applied or may still be. After
        the other codes, nothing was changed.
      schema: {type: string, x-extensible-enum: [no-leader, refused, not-caught-up, not-found, outcome-unknown]}

  responses:
    Ready:
      description: The node is ready. The text says if it has lost the leader, so that responses may be stale.
      content: {text/plain: {schema: {type: string}}}
    Status:
      description: The node's status
      content: {application/json: {schema: {$ref: "#/components/schemas/Status"}}}
    Users:
      description: All users
      headers: *stale
      content: {application/json: {schema: {type: array, items: {$ref: "#/components/schemas/User"}}}}
    Invalid:
      description: A parameter is missing or invalid
      content: {text/plain: {schema: {type: string}}}
    InvalidBody:
      description: >-
        The body is invalid (400 or 422), arrived too slowly (408), exceeds 64 KiB (413), or is not declared as
        `application/json` (415). Nothing was changed.
      content: {text/plain: {schema: {type: string}}}
    Unauthorized:
      description: The request needs a valid token
      headers:
        www-authenticate: {schema: {type: string, const: Bearer}}
      content: {text/plain: {schema: {type: string}}}
    Failed:
      description: The operation failed, or its outcome is unknown
      headers: &errorCode
        x-error-code: {$ref: "#/components/headers/ErrorCode"}
      content: {text/plain: {schema: {type: string}}}
    Unavailable:
      description: The node is not ready, has no leader, or is busy. Try another node.
      headers: *errorCode
      content: {text/plain: {schema: {type: string}}}
    Error:
      description: >-
        Another error, such as 403 for plain HTTP on a port that needs TLS, or 503 without a body if all
        connections are busy
      content: {text/plain: {schema: {type: string}}}

  schemas:
    RoutingError:
      description: The response to an unknown path (404), or to a wrong method (405, with the header `Allow`)
      type: object
      required: [code, error]
      properties:
        code: {type: string, x-extensible-enum: [not-found, method-not-allowed], description: "A stable identifier"}
        error: {type: string, description: "A message for people"}

    Revision:
      description: The index of the last log entry that the node has applied; null before the first
      type: [integer, "null"]

    MemberAnswer:
      description: One member's part of a response. It has either `answer`, or `code` and `error`.
      type: object
      required: [id]
      properties:
        id: {type: integer, description: "The node's ID"}
        code:
          type: string
          x-extensible-enum: [unavailable, unsupported]
          description: "`unsupported` if the member responded without a result, as an older or a stopping node does"
        error: {type: string, description: "Why the member did not answer"}

    Page:
      description: Up to 50 `items` of a list
      type: object
      required: [revision, total, offset]
      properties:
        revision: {$ref: "#/components/schemas/Revision"}
        total: {type: integer, description: "The number of items that match the query"}
        offset: {type: integer, description: "How many of them precede this page"}

    # Nodes

    Status:
      description: The status of one node
      type: object
      required: [
        nodeId, clusterId, directoryId, version, clusterVersion, knownVersion, role, ready, stale, drained, behind,
        notReadyBecause, notReadyCode, term, leader, leading, sinceLeaderMs, revision, committedIndex, lastIndex,
        purgedIndex, snapshotIndex, lagEntries, lagMs, logBytes, diskFreeBytes, snapshotAgeSeconds, counts,
        divergedFrom, members, spentNodeIds, clientAddress, httpAddress, alerts, alert, acknowledged,
        aclMode, certificatesNotAfter]
      properties:
        nodeId: {type: integer, description: "The node's ID"}
        clusterId: {type: [string, "null"], description: "The cluster's ID in hex; null until the node has joined one"}
        directoryId: {type: string, description: "The data directory's ID in hex"}
        version: {type: string, description: "The release"}
        clusterVersion: {type: integer, description: "The cluster version that the node has applied"}
        commit: {type: string, description: "The commit that the binary was built from, or `unknown`"}
        knownVersion: {type: integer, description: "The highest cluster version that the binary supports"}
        role:
          description: "`voter` or `learner` for a member"
          type: string
          x-extensible-enum: [voter, learner, waiting, removed, stopping]
        ready: {type: boolean, description: "Whether clients should use the node"}
        stale: {type: boolean, description: "Whether it serves without a leader"}
        drained: {type: boolean, description: "Whether it refuses clients because it is drained or stopping"}
        behind: {type: boolean, description: "Whether it is catching up or lags"}
        notReadyBecause: {type: string, description: "Why it is not ready, as a sentence; empty if it is"}
        notReadyCode:
          description: The same reason as a code; null if it is ready
          type: [string, "null"]
          x-extensible-enum: [
            no-cluster, no-leader, catching-up, old-cluster-version, lagging, disk-full, too-stale, left-behind, diverged,
            removed, stopping,
            drained, adopting, waiting-for-brokers, opening-port, listen-failed, not-a-voter]
        term: {type: integer, description: "The Raft term"}
        leader: {type: [integer, "null"], description: "The leader's ID, if known"}
        leading: {type: boolean, description: "Whether this node leads"}
        sinceLeaderMs: {type: [integer, "null"], description: "The time since the leader's last message"}
        revision: {$ref: "#/components/schemas/Revision"}
        committedIndex: {type: [integer, "null"], description: "The last log index known to be committed"}
        lastIndex: {type: [integer, "null"], description: "The last appended log index"}
        purgedIndex: {type: [integer, "null"], description: "The last purged log index"}
        snapshotIndex: {type: [integer, "null"], description: "The last log index in a snapshot"}
        lagEntries: {type: integer, description: "Committed entries that the node has not applied"}
        lagMs: {type: integer, description: "The age of the oldest of them"}
        logBytes: {type: integer, description: "The size of the log"}
        diskFreeBytes: {type: [integer, "null"], description: "Free space on the data directory's disk"}
        snapshotAgeSeconds: {type: [integer, "null"], description: "The age of the newest snapshot"}
        counts:
          description: The sizes of the tables
          type: object
          required: [topics, brokers, brokerNames, clusters]
          properties:
            topics: {type: integer}
            brokers: {type: integer, description: "Broker processes"}
            brokerNames: {type: integer}
            clusters: {type: integer, description: "RocketMQ clusters"}
        stateHash: {type: string, description: "A hash of all tables at `revision`; only with `hash=true`"}
        divergedFrom:
          description: >-
            Nodes whose tables differed from this node's at the same revision. Includes this node if it is the one
            that diverged.
          type: array
          items: {type: integer}
        members: {type: array, items: {$ref: "#/components/schemas/Member"}, description: "Voters first"}
        spentNodeIds: {type: array, items: {type: integer}, description: "IDs of removed members, which cannot be reused"}
        clientAddress: {type: [string, "null"], description: "The advertised RocketMQ address"}
        httpAddress: {type: [string, "null"], description: "The advertised HTTP address"}
        alerts: {type: array, items: {$ref: "#/components/schemas/NodeAlert"}, description: "This node's alerts"}
        alert: {type: string, description: "A summary of the alerts as one string"}
        acknowledged:
          description: The seconds left for each acknowledged alert, by key
          type: object
          additionalProperties: {type: integer}
        aclMode: {type: [string, "null"], x-extensible-enum: ["off", warn, enforce], description: "The mode in effect"}
        aclModeInherited: {type: boolean, description: "Whether the node has no `aclMode`, and enforces because most other voters do"}
        aclOpenReads: {type: [boolean, "null"], description: "Whether reads need no signature; null for releases before 0.2.0"}
        tokensDigest: {type: [string, "null"], description: "Equal on nodes that accept the same tokens; up to 2 s old"}
        certificatesNotAfter:
          description: When each certificate expires, in Unix seconds
          type: object
          additionalProperties: {type: integer}

    Member:
      description: A member of the Raft group, as one node sees it
      type: object
      required: [id, address, directoryId, voter, reachable, knownVersion, matchedIndex]
      properties:
        id: {type: integer, description: "The node's ID"}
        address: {type: string, description: "The peer address"}
        directoryId: {type: string, description: "The data directory's ID in hex"}
        voter: {type: boolean, description: "False for a learner"}
        reachable: {type: boolean, description: "Whether the reporting node has a working connection to it"}
        knownVersion: {type: [integer, "null"], description: "Its highest cluster version; only on the leader"}
        matchedIndex: {type: [integer, "null"], description: "The last log index replicated to it; only on the leader"}

    NodeAlert:
      description: An alert that one node raises
      type: object
      required: [key, code, text]
      properties:
        key: {type: string, description: "Identifies the alert on this node"}
        code: {type: string, description: "A stable identifier of the cause"}
        text: {type: string, description: "What is wrong, and what to do"}

    Cluster:
      description: All members and their alerts
      type: object
      required: [healthy, failureTolerance, alerts, nodes]
      properties:
        healthy: {type: boolean, description: "Whether all alerts are acknowledged. For brokers, see `/api/v1/fleet`."}
        failureTolerance: {type: integer, description: "How many more voters can fail without losing the quorum"}
        alerts: {type: array, items: {$ref: "#/components/schemas/ClusterAlert"}, description: "One per cause"}
        nodes: {type: array, items: {$ref: "#/components/schemas/ClusterNode"}, description: "Sorted by ID"}

    ClusterAlert:
      description: An alert, merged from all nodes that report it
      type: object
      required: [key, code, node, text]
      properties:
        key: {type: string, description: "`code`, or `code-node`. Acknowledgments use it."}
        code: {type: string, description: "A stable identifier of the cause"}
        node: {type: [integer, "null"], description: "The node that it concerns, if only one"}
        text: {type: string, description: "What is wrong, and what to do"}
        acknowledgedForSeconds: {type: integer, description: "The time left, if the alert is acknowledged"}

    ClusterNode:
      description: A member, with either `status` or `error`
      type: object
      required: [id, voter, clientAddress, httpAddress, peerAddress]
      properties:
        id: {type: integer, description: "The node's ID"}
        voter: {type: boolean, description: "False for a learner"}
        clientAddress: {type: [string, "null"], description: "The RocketMQ address, once published"}
        httpAddress: {type: [string, "null"], description: "The HTTP address, once published"}
        peerAddress: {type: [string, "null"], description: "Null if the node is not a member"}
        status: {$ref: "#/components/schemas/Status"}
        error: {type: string, description: "Why the status is unavailable"}

    Settings:
      description: The settings as lists
      type: object
      required: [cluster, node]
      properties:
        cluster:
          description: The replicated settings
          type: array
          items:
            type: object
            required: [name, value, default, help]
            properties:
              name: {type: string}
              value: {type: [string, "null"]}
              default: {type: [string, "null"]}
              help: {type: string, description: "What the setting does"}
        node:
          description: This node's settings that have a value
          type: array
          items:
            type: object
            required: [name, value]
            properties:
              name: {type: string}
              value: {type: string}

    Config:
      description: The settings as maps
      type: object
      required: [node, cluster]
      properties:
        node: {type: object, additionalProperties: {type: string}, description: "This node's settings"}
        cluster: {type: object, additionalProperties: {type: string}, description: "The replicated settings"}

    MemberChange:
      description: One membership change. `address` is a peer address, and a new ID must never have been used.
      oneOf:
        - description: Add a waiting node as a learner.
          type: object
          required: [change, id, address]
          additionalProperties: false
          properties: {change: {const: add}, id: {type: integer}, address: {type: string}}
        - description: Promote a learner that has caught up.
          type: object
          required: [change, id]
          additionalProperties: false
          properties: {change: {const: promote}, id: {type: integer}}
        - description: Remove a member.
          type: object
          required: [change, id]
          additionalProperties: false
          properties:
            change: {const: remove}
            id: {type: integer}
            force: {type: boolean, description: "Retire a working node although another voter is down or a broker depends on it"}
            dryRun: {type: boolean, description: "Only check the change"}
        - description: Record a new peer address.
          type: object
          required: [change, id, address]
          additionalProperties: false
          properties: {change: {const: update}, id: {type: integer}, address: {type: string}}
        - description: Add and promote a node, then remove the old one.
          type: object
          required: [change, old, id, address]
          additionalProperties: false
          properties:
            change: {const: replace}
            old: {type: integer}
            id: {type: integer}
            address: {type: string}
            force: {type: boolean, description: "As for `remove`"}
            dryRun: {type: boolean, description: "Only check the change"}

    # Routes and topics

    RouteLookup:
      description: A topic on one node
      type: object
      required: [revision, route, writable, writableOn]
      properties:
        revision: {$ref: "#/components/schemas/Revision"}
        route: {$ref: "#/components/schemas/Route"}
        writable: {type: boolean, description: "Whether producers have a queue to send to"}
        writableOn: {type: array, items: {type: string}, description: "The broker names that they send to"}
        orderEntry: {$ref: "#/components/schemas/OrderEntry"}

    Route:
      description: >-
        RocketMQ's TopicRouteData as a client receives it, with drains and suspensions but no address view; null if the
        topic has no route
      type: [object, "null"]
      required: [brokerDatas, filterServerTable, queueDatas]
      properties:
        brokerDatas:
          description: The broker names that host the topic
          type: array
          items: {$ref: "#/components/schemas/RouteBroker"}
        filterServerTable: {$ref: "#/components/schemas/FilterServers"}
        orderTopicConf: {type: string, description: "The topic's entry in the KV namespace ORDER_TOPIC_CONFIG"}
        queueDatas:
          description: The queues on each broker name
          type: array
          items: {$ref: "#/components/schemas/RouteQueues"}
        topicQueueMappingByBroker: {$ref: "#/components/schemas/StaticMappings"}

    RouteBroker:
      description: A broker name in a route
      type: object
      required: [brokerAddrs, brokerName, cluster, enableActingMaster]
      properties:
        brokerAddrs:
          description: Addresses by broker ID. The master has ID 0.
          type: object
          additionalProperties: {type: string}
        brokerName: {type: string}
        cluster: {type: string}
        enableActingMaster: {type: boolean, description: "Whether a slave may act as the master"}
        zoneName: {type: string}

    FilterServers:
      description: Filter servers by broker address
      type: object
      additionalProperties: {type: array, items: {type: string}}

    RouteQueues:
      description: A topic's queues on one broker name
      type: object
      required: [brokerName, perm, readQueueNums, topicSysFlag, writeQueueNums]
      properties:
        brokerName: {type: string}
        perm: {type: integer, description: "Permission bits: 4 to read, 2 to write"}
        readQueueNums: {type: integer}
        topicSysFlag: {type: integer}
        writeQueueNums: {type: integer}

    StaticMappings:
      description: For a static topic, its mapping on each broker name
      type: object
      additionalProperties: {$ref: "#/components/schemas/StaticMapping"}

    StaticMapping:
      description: RocketMQ's TopicQueueMappingInfo
      type: object
      required: [dirty, epoch, totalQueues]
      properties:
        bname: {type: string, description: "The broker name"}
        currIdMap: {type: object, additionalProperties: {type: integer}, description: "Physical queues by logical ID"}
        dirty: {type: boolean}
        epoch: {type: integer}
        scope: {type: string}
        topic: {type: string}
        totalQueues: {type: integer}

    TopicPage:
      description: A page of topics
      allOf:
        - $ref: "#/components/schemas/Page"
        - required: [items]
          properties:
            items: {type: array, items: {$ref: "#/components/schemas/Topic"}}

    Topic:
      description: A summary of a topic's route.
      type: object
      required: [name, class, brokerNames, readQueues, writeQueues, writable, routeDigest]
      properties:
        name: {type: string}
        class:
          description: "`system` for the brokers' own topics, and `retry` for retry and dead-letter topics"
          type: string
          x-extensible-enum: [user, system, retry]
        brokerNames: {type: integer, description: "The number of broker names that host it"}
        readQueues: {type: integer, description: "The total on all of them"}
        writeQueues: {type: integer, description: "The total on all of them, writable or not"}
        writable: {type: boolean, description: "Whether producers have a queue to send to"}
        routeDigest: {type: string, description: "Equal digests mean equal routes."}

    KvPage:
      description: A page of KV entries
      allOf:
        - $ref: "#/components/schemas/Page"
        - required: [items]
          properties:
            items:
              type: array
              items:
                type: object
                required: [namespace, key, value, bytesLeftOut]
                properties:
                  namespace: {type: string}
                  key: {type: string}
                  value: {type: string, description: "The value's first KiB"}
                  bytesLeftOut: {type: integer, description: "The size of the rest"}

    # Brokers

    Mark:
      description: Something about a broker name or process that an operator should see. `Fleet.legend` explains each.
      type: string
      x-extensible-enum: [
        conflict, lost, no-master, address-clash, held, frozen, overdue, single-copy, write-wiped, replica-lost, paused,
        drained, excluded, one-node, uncopied-topics,
      ]

    MarkInfo:
      description: How to present a mark
      type: object
      required: [id, level, text, phrase, meaning]
      properties:
        id: {$ref: "#/components/schemas/Mark"}
        level: {enum: [bad, warn, info]}
        text: {type: string, description: "A label"}
        phrase: {type: string, description: "Follows a count of broker names"}
        meaning: {type: string, description: "A sentence"}

    Marks:
      type: array
      items: {$ref: "#/components/schemas/Mark"}

    BrokerProcess:
      description: A registered broker process
      type: object
      required: [id, address, haAddress, idleMs, timeoutMs]
      properties:
        id: {type: integer, description: "The broker ID; 0 for a master"}
        address: {type: string, description: "The registered `ip:port`"}
        haAddress: {type: [string, "null"], description: "The address that slaves replicate from"}
        idleMs: {type: [integer, "null"], description: "The time since its last heartbeat to any node, if known"}
        timeoutMs: {type: integer, description: "The idle time after which it is removed"}

    Broker:
      description: A broker process, and the name that it belongs to
      allOf:
        - $ref: "#/components/schemas/BrokerProcess"
        - required: [cluster, broker, topics, marks]
          properties:
            cluster: {type: string, description: "The RocketMQ cluster"}
            broker: {type: string, description: "The broker name"}
            topics: {type: integer, description: "The number of topics on the broker name"}
            marks: {$ref: "#/components/schemas/Marks", description: "Those of the process and of its name"}

    Fleet:
      description: The health of brokers and topics. The query affects only `groups` and `unlisted`.
      type: object
      required: [revision, healthy, brokerNames, groups, unwritableTopics, strandedZones, legend]
      properties:
        revision: {$ref: "#/components/schemas/Revision"}
        healthy: {type: boolean, description: "Whether no name has a mark other than `excluded`, and `unwritableTopics` is empty"}
        brokerNames: {type: integer, description: "The number of broker names, including those without a process"}
        unheardBrokers: {type: [integer, "null"], description: "The number of processes that no running node has heard; null if no leader says"}
        groups: {type: array, items: {$ref: "#/components/schemas/BrokerGroup"}, description: "Sorted by name"}
        unwritableTopics: {$ref: "#/components/schemas/TopicSample", description: "The topics of class `user` that have no writable queue"}
        lostTopics: {$ref: "#/components/schemas/LostTopics"}
        strandedZones:
          description: The zones whose marked names leave clients in zone mode without a writable queue that other zones have
          type: array
          items:
            type: object
            required: [zone, topics]
            properties:
              zone: {type: string, description: "In lower case"}
              topics: {$ref: "#/components/schemas/TopicSample"}
        unlisted: {$ref: "#/components/schemas/Unlisted"}
        legend: {type: array, items: {$ref: "#/components/schemas/MarkInfo"}, description: "All marks, the most severe first"}

    Unlisted:
      description: The topics that stay routed to a master that does not list them, as this node sees them.
      type: array
      items:
        type: object
        required: [broker, topics]
        properties:
          broker: {type: string}
          topics: {$ref: "#/components/schemas/TopicSample"}

    TopicSample:
      description: A set of topics
      type: object
      required: [count, names]
      properties:
        count: {type: integer}
        names: {type: array, items: {type: string}, description: "The first 20"}

    LostTopics:
      description: The topics of class `user` that lost their last route with a broker name that is marked `lost`
      type: object
      required: [count, names, incomplete]
      properties:
        count: {type: integer}
        names: {type: array, items: {type: string}, description: "The first 20, or all with `allTopics`"}
        incomplete: {type: boolean, description: "Whether there may be more than this node remembers"}

    OrderEntry:
      description: The entry in `ORDER_TOPIC_CONFIG` from which producers take a topic's queues; null if the route has none
      type: [object, "null"]
      required: [value, problem]
      properties:
        value: {type: string}
        problem: {type: [string, "null"], description: "Why sends fail, if they do"}

    BrokerGroup:
      description: A broker name. It has no members if it is only drained, controlled, displaced or lost.
      type: object
      required: [broker, cluster, topics, marks, drainedBy, drainedUnixMs, members, lost]
      properties:
        broker: {type: string, description: "The broker name"}
        cluster: {type: [string, "null"], description: "The RocketMQ cluster, if known"}
        topics: {type: integer, description: "The number of topics on it"}
        marks: {$ref: "#/components/schemas/Marks", description: "Those of the name and of all its members"}
        drainedBy: {type: [string, "null"], description: "Who drained it"}
        drainReason: {type: string, description: "Why, if they said so"}
        drainedUnixMs: {type: [integer, "null"], description: "When it was drained"}
        conflict: {type: string, description: "With the mark `conflict`, the two brokers and the setting to change"}
        members:
          description: The registered processes
          type: array
          items:
            allOf:
              - $ref: "#/components/schemas/BrokerProcess"
              - required: [marks]
                properties:
                  marks: {$ref: "#/components/schemas/Marks", description: "Those of the process alone"}
                  onlyNode: {type: integer, description: "With the mark `one-node`, the ID of that node"}
        lost:
          description: The processes that died within the last hour and have not returned, as they were last registered
          type: array
          items:
            type: object
            required: [id, address]
            properties:
              id: {type: integer}
              address: {type: string}

    AddressView:
      description: The broker addresses that the clients in some networks receive
      type: object
      required: [name, clients, addresses]
      properties:
        name: {type: string}
        clients: {type: array, items: {type: string}, description: "Networks, such as `10.0.0.0/8`"}
        addresses:
          description: The reported address by registered address; both `host:port`, or both `host`
          type: object
          additionalProperties: {type: string}

    # History

    Section:
      description: A part of the history. Each has its own capacity, so that one cannot push out another's records.
      type: string
      x-extensible-enum: [admin, cluster, removals, brokers, topics, kv]

    HistoryRecord:
      description: One event
      type: object
      required: [unixMs, revision, node, peer, kind, what]
      properties:
        unixMs: {type: integer, description: "The time on the proposing node"}
        revision: {type: integer, description: "The index of its log entry"}
        node: {type: integer, description: "The node that proposed the change"}
        peer: {type: string, description: "Who requested it; empty if the leader decided"}
        kind:
          description: A stable identifier of the event
          type: string
          x-extensible-enum: [
            userChanged, settingsChanged, brokerDrained, brokerUndrained, brokerSuspended, brokerResumed,
            viewChanged, permissionChanged, mappingsDropped,
            leaderElected, membersChanged, memberChangeAsked,
            nodeDrained, nodeUndrained, clusterRestored, evictionGuardChanged,
            brokerRemoved, brokerNameGone, topicGone, brokerRegistered, topicsChanged, conflict, replicaAdded,
            replicaRestarted, replicaCaughtUp, switchoverStarted, masterFenced, switchoverAborted,
            replicaMoved, replicasRemoved, masterElected, masterLost, masterConfirmed, syncStateSetChanged,
            groupImported, maintenanceChanged, topicNew, topicChanged, kvChanged]
        broker: {type: string, description: "The broker name, if the event is about one"}
        topic: {type: string, description: "The topic, if the event is about one"}
        what: {type: string, description: "What happened and why, in a sentence"}

    History:
      description: The current state of a subject, and how it came about
      type: object
      required: [about, known, now, records, leftOut, sinceUnixMs]
      properties:
        about: {type: string, description: "The subject"}
        known: {type: boolean, description: "Whether it exists now"}
        now: {type: string, description: "Its current state, in a sentence"}
        records: {type: array, items: {$ref: "#/components/schemas/HistoryRecord"}, description: "Oldest first"}
        leftOut: {type: integer, description: "The number of older records beyond `limit`"}
        sinceUnixMs: {type: [integer, "null"], description: "Since when the history is complete for such subjects"}
        marked:
          description: Only with `about`. The marked broker names among the subject and those that host it.
          type: array
          items:
            type: object
            required: [broker, marks]
            properties:
              broker: {type: string}
              marks: {$ref: "#/components/schemas/Marks"}
        writable: {type: boolean, description: "Only for a topic: whether producers have a queue to send to"}
        unlisted: {$ref: "#/components/schemas/Unlisted"}
        lostTopics: {$ref: "#/components/schemas/LostTopics"}
        orderEntry: {$ref: "#/components/schemas/OrderEntry"}

    LostTopicPage:
      description: A page of topics without a route, sorted by name
      allOf:
        - $ref: "#/components/schemas/Page"
        - required: [items]
          properties:
            items:
              type: array
              items:
                type: object
                required: [name, brokers]
                properties:
                  name: {type: string}
                  brokers: {type: array, items: {type: string}, description: "The broker names that it left with"}

    ChangePage:
      description: A page of history records
      allOf:
        - $ref: "#/components/schemas/Page"
        - required: [items]
          properties:
            items:
              type: array
              items:
                allOf:
                  - $ref: "#/components/schemas/HistoryRecord"
                  - required: [section]
                    properties:
                      section: {$ref: "#/components/schemas/Section"}

    WatchEvent:
      description: The data of a server-sent event. `event` repeats its name.
      oneOf:
        - description: The first event. Changes after `revision` follow.
          type: object
          required: [event, revision, node, clusterId]
          properties:
            event: {const: start}
            revision: {type: integer}
            node: {type: integer, description: "The node that serves the watch"}
            clusterId: {type: string, description: "Send it when you resume."}
        - description: The changes in one revision
          type: object
          required: [event, revision, changes, incomplete]
          properties:
            event: {const: changes}
            revision: {type: integer}
            changes: {type: array, items: {$ref: "#/components/schemas/HistoryRecord"}}
            incomplete: {type: boolean, description: "Whether the revision may have changed more"}
        - description: Only with `typed`. The changes in one revision.
          type: object
          required: [event, revision, events, incomplete]
          properties:
            event: {const: events}
            revision: {type: integer}
            events: {type: array, items: {type: object, additionalProperties: true, description: "The Rust type `Event`, as it serializes"}}
            incomplete: {type: boolean, description: "Whether the revision may have changed more"}
        - description: Only with `topic`. Sent once the watch has caught up, and after each change of the route.
          type: object
          required: [event, revision, topic, route]
          properties:
            event: {const: route}
            revision: {type: integer}
            topic: {type: string}
            route: {$ref: "#/components/schemas/Route"}
        - description: Sent every three seconds. You have everything up to `revision`.
          type: object
          required: [event, revision]
          properties:
            event: {const: progress}
            revision: {type: integer}
        - description: >-
            The last event. After `compacted`, reload the state and watch from its revision. After `unavailable`,
            resume on another node.
          type: object
          required: [event, message]
          properties:
            event: {enum: [compacted, unavailable]}
            message: {type: string}

    # Controller

    Controller:
      description: The groups whose masters this cluster elects
      type: object
      required: [enabled, groups]
      properties:
        enabled: {type: boolean, description: "The setting `enableControllerInNamesrv`"}
        groups: {type: array, items: {$ref: "#/components/schemas/ControlledGroup"}}

    ControlledGroup:
      description: The replicas of one broker name
      type: object
      required: [broker, cluster, master, masterAddress, masterEpoch, syncStateSet, syncStateSetEpoch, replicas, problem]
      properties:
        broker: {type: string, description: "The broker name"}
        cluster: {type: string, description: "The RocketMQ cluster"}
        master: {type: [integer, "null"], description: "The master's replica ID"}
        masterAddress: {type: [string, "null"]}
        masterEpoch: {type: integer}
        syncStateSet: {type: array, items: {type: integer}, description: "The IDs of the in-sync replicas"}
        syncStateSetEpoch: {type: integer}
        replicas: {type: array, items: {$ref: "#/components/schemas/Replica"}}
        maintenance: {type: array, items: {$ref: "#/components/schemas/Maintenance"}}
        hiddenTopics:
          description: Topics that the master lacks, or has fewer queues of, since an election in the last hour
          type: array
          items:
            type: object
            required: [topic, command]
            properties:
              topic: {type: string}
              command: {type: string, description: "The `mqadmin` command that creates it again, without its attributes (`-a`) and order (`-o`), which the nodes do not know. For a static topic, the command that switches back to the former master."}
              isStatic: {type: boolean, description: "Whether it is a static topic, whose mapping no slave copies"}
        hiddenTopicCount: {type: integer, description: "The number of hidden topics, listed or not"}
        uncopiedTopics:
          description: The members of the SyncStateSet that have lacked topics of their master for two minutes
          type: array
          items:
            type: object
            required: [id, topics]
            properties:
              id: {type: integer, description: "The replica ID"}
              topics: {type: array, items: {type: string}}
              count: {type: integer, description: "The number of these topics, listed or not"}
        problem:
          description: Why the group has no master or no failover
          type: [object, "null"]
          required: [code, text]
          properties:
            code:
              type: string
              x-extensible-enum: [new, electing, no-in-sync-replica, imported, restored, unknown-history,
                role-not-taken, plain-master, awaiting-replicas, log-lost, switching, paused, excluded]
            text: {type: string, description: "What is wrong, and what to do"}

    Replica:
      description: A replica. The nullable fields come from heartbeats, and are null without a recent one.
      type: object
      required: [id, address, inSync, alive, idleMs, epoch, maxOffset, lagBytes]
      properties:
        id: {type: integer}
        address: {type: string}
        inSync: {type: boolean, description: "Whether it is in the SyncStateSet"}
        alive: {type: boolean}
        idleMs: {type: [integer, "null"], description: "The time since its last heartbeat"}
        epoch: {type: [integer, "null"], description: "The epoch that it reports"}
        maxOffset: {type: [integer, "null"], description: "The end of its commit log"}
        lagBytes: {type: [integer, "null"], description: "How far its commit log is behind the master's"}

    Maintenance:
      description: What an operator has ordered for a group
      type: object
      required: [code, id, text, by, unixMs]
      properties:
        code: {type: string, x-extensible-enum: [all-paused, paused, excluded, stopping]}
        id: {type: [integer, "null"], description: "The replica"}
        text: {type: string, description: "A sentence, with the operator's reason"}
        by: {type: string, description: "Who ordered it"}
        unixMs: {type: integer, description: "When"}

    MaintenanceRequest:
      description: An order for a group. Repeating it changes nothing.
      type: object
      required: [action, broker]
      additionalProperties: false
      properties:
        action: {type: string, enum: [pause, exclude, prepareStop]}
        broker: {type: string, description: "The broker name. A pause of `*` applies to all groups."}
        id: {type: [integer, "null"], description: "The replica, except for a pause"}
        reason: {type: [string, "null"], description: "One line of up to 255 bytes"}
        undo: {type: boolean, default: false, description: "Withdraw the order."}
        dryRun: {type: boolean, default: false, description: "Change nothing."}

    MaintenanceResult:
      description: After `prepareStop`, the replica may stop once `obstacle` and `successor` are both null.
      type: object
      required: [broker, change, obstacle, successor]
      properties:
        broker: {type: string, description: "The broker name"}
        change: {type: [string, "null"], description: "What changed, in a sentence; null if nothing did"}
        obstacle: {type: [string, "null"], description: "Why the group cannot spare the replica yet. Ask again."}
        successor: {type: [integer, "null"], description: "Elect this replica with `fence`, and ask again."}
        warning: {type: string, description: "What the node could not check, or what stays in effect"}

    Election:
      description: A switchover
      type: object
      required: [broker]
      additionalProperties: false
      properties:
        broker: {type: string, description: "The broker name"}
        id: {type: [integer, "null"], description: "The new master; by default, the best other replica"}
        force: {type: boolean, default: false, description: "Allow a winner that may lack acknowledged messages."}
        fence:
          type: boolean
          default: false
          description: Stop the master first, and answer once the winner serves, within 7 minutes. Ignored with `force`.
        dryRun: {type: boolean, default: false, description: "Return a preview, and change nothing."}

    Import:
      description: A group as another controller reports it
      type: object
      required: [broker, source]
      additionalProperties: false
      properties:
        broker: {type: string, description: "The broker name"}
        dryRun: {type: boolean, default: false, description: "Report the change without making it."}
        source:
          type: object
          required: [cluster, nextId, state]
          additionalProperties: false
          properties:
            cluster: {type: string, description: "The RocketMQ cluster"}
            nextId: {type: integer, description: "The reply to request code 1012"}
            state:
              description: The group's part of the reply to request code 1006
              type: object
              required: [inSyncReplicas, notInSyncReplicas, masterEpoch, syncStateSetEpoch]
              properties:
                inSyncReplicas: {type: array, items: {$ref: "#/components/schemas/ImportedReplica"}}
                notInSyncReplicas: {type: array, items: {$ref: "#/components/schemas/ImportedReplica"}}
                masterAddress: {type: [string, "null"]}
                masterBrokerId: {type: [integer, "null"]}
                masterEpoch: {type: integer}
                syncStateSetEpoch: {type: integer}

    ImportedReplica:
      description: A replica in the reply to request code 1006
      type: object
      required: [brokerAddress, brokerId]
      properties:
        alive: {type: boolean}
        brokerAddress: {type: string}
        brokerId: {type: integer}
        brokerName: {type: string}

    GroupChange:
      description: The result of an election or an import
      type: object
      required: [broker, change]
      properties:
        broker: {type: string, description: "The broker name"}
        change: {type: [string, "null"], description: "What changed, in a sentence; null if nothing did"}
        risk: {type: string, description: "With `fence` or `dryRun`: why acknowledged messages can be lost, if they can"}
        preview:
          description: What the election of a dry run would do
          type: object
          required: [winner, allowed, objections, bytesAtRisk]
          properties:
            winner: {type: [integer, "null"], description: "The winner's replica id"}
            allowed: {type: boolean, description: "Whether the election would go ahead"}
            objections: {type: array, items: {type: string}, description: "What speaks against the winner"}
            bytesAtRisk: {type: [integer, "null"], description: "How far the winner's log is behind the longest"}

    # Users

    Role:
      description: A `client` may read, a `broker` may also register, and an `admin` may do everything.
      type: string
      x-extensible-enum: [client, broker, admin]

    User:
      description: A user of the RocketMQ port
      type: object
      required: [accessKey, role, secretCount]
      properties:
        accessKey: {type: string, description: "The name that the user signs requests with"}
        role: {$ref: "#/components/schemas/Role"}
        secretCount: {type: integer, description: "Two during a rotation"}

    UserChange:
      description: One change to the users
      oneOf:
        - description: Add a user, or replace its role and secrets.
          type: object
          required: [change, accessKey, role, secrets]
          properties:
            change: {const: put}
            accessKey: {type: string, description: "1 to 128 ASCII characters, without spaces and `?`"}
            role: {$ref: "#/components/schemas/Role"}
            secrets: {type: string, description: "One secret of 7 to 128 bytes, or two on separate lines"}
        - description: Delete a user.
          type: object
          required: [change, accessKey]
          properties:
            change: {const: delete}
            accessKey: {type: string}
            force: {type: boolean, default: false, description: "Allow deleting the last user, which opens the port."}

    AuditRecord:
      description: A request on the RocketMQ or HTTP port
      type: object
      required: [unixMs, user, peer, code, about, verdict, result, remark]
      properties:
        unixMs: {type: integer, description: "The time on the node"}
        user: {type: string, description: "The access key (followed by `?` if unverified), the token's name, or empty"}
        peer: {type: string, description: "The sender's `ip:port`"}
        code: {type: string, description: "The request code, or the HTTP method"}
        about: {type: string, description: "The topic, broker name or KV key, or the HTTP path"}
        verdict:
          description: "`wouldBeRefused` means that only `aclMode=warn` allowed it."
          type: string
          x-extensible-enum: [allowed, refused, wouldBeRefused]
        result: {type: integer, description: "The result code, or the HTTP status"}
        remark: {type: string, description: "The reason for a failure"}
