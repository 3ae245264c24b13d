# What the route table and the Rust types do not say. `generate.rs` adds the rest, and writes `openapi.json`: each route's
# token, parameters, request body and JSON response, the errors that follow from those, and the schemas.
openapi: 3.1.0
info:
  title: raft-namesrv HTTP API
  summary: Health, state and operations of a replicated nameserver for Apache RocketMQ
  description: |
    Every node serves this API. Routes, KV entries, cluster settings, broker drains and address views are changed
    through the RocketMQ port, not over HTTP. The three settings about access are the exception.

    New fields may be added to any response, and new values to any `x-extensible-enum`. Every GET route also
    accepts HEAD.

    With `aclMode=enforce` and no `aclOpenReads`, every route under `/api/v1/` but `status`, `cluster`,
    `controller` and `openapi.json` answers 401 without a token or a user's signature, and those three name no topics. On a
    loopback port, every route of `/api/v1` answers 401 under a foreign host name without a token.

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

  /livez:
    get:
      operationId: getLiveness
      tags: [health]
      summary: Succeeds while the process runs, with or without a leader
      responses: &liveness
        "200":
          description: The process runs
          content: {text/plain: {schema: {type: string}}}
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
      responses:
        "200": {description: "The node's status"}

  /api/v1/cluster:
    get:
      operationId: getCluster
      tags: [nodes]
      summary: The status of every member, and the cluster's alerts. Needs no leader.
      responses:
        "200": {description: The cluster}

  /api/v1/settings:
    get:
      operationId: getSettings
      tags: [nodes]
      summary: The cluster settings with their defaults, and the node settings that request code 319 shows
      responses:
        "200": {description: The settings}
    post:
      operationId: setAccessSetting
      tags: [users]
      summary: Change `aclMode`, `aclOpenReads` or `writeNetworks` for the whole cluster
      responses:
        "200": {description: The setting as it is stored, headers: &changed {x-changed: {$ref: "#/components/headers/Changed"}}}
        "409": {$ref: "#/components/responses/Failed"}
        "503": {$ref: "#/components/responses/Unavailable"}

  /api/v1/config:
    get:
      operationId: getConfig
      tags: [nodes]
      summary: The effective settings, without secrets
      responses:
        "200": {description: The settings}

  /api/v1/log:
    get:
      operationId: getLog
      tags: [nodes]
      summary: The last MiB of this process's log
      responses:
        "200":
          description: Log lines
          content: {text/plain: {schema: {type: string}}}

  /api/v1/backup:
    get:
      operationId: getBackup
      tags: [nodes]
      summary: A backup of the replicated state
      description: Returns 503 without a leader, unless `stale` is set, and while two backups are running.
      responses:
        "200":
          description: A backup file. It contains the users' secrets.
          content: {application/octet-stream: {}}
        "503": {$ref: "#/components/responses/Unavailable"}

  /api/v1/backup/schedule:
    post:
      operationId: reportScheduledBackup
      tags: [operations]
      summary: Record a run of a scheduled backup, for the alert on a backup that is too old
      responses:
        "200": {description: The request}
        "409": {$ref: "#/components/responses/Failed"}

  /api/v1/route:
    get:
      operationId: getRoute
      tags: [tables]
      summary: A topic's route on this node, ready or not
      responses:
        "200":
          description: The route
          headers: &stale
            x-stale: {$ref: "#/components/headers/Stale"}

  /api/v1/cluster/route:
    get:
      operationId: compareRoutes
      tags: [tables]
      summary: A topic's route on every member
      responses:
        "200": {description: One element per member}

  /api/v1/topics:
    get:
      operationId: listTopics
      tags: [tables]
      summary: A page of this node's topics, ready or not
      responses:
        "200": {description: The page, headers: *stale}

  /api/v1/cluster/topics:
    get:
      operationId: compareTopics
      tags: [tables]
      summary: A page of topics from every member
      responses:
        "200": {description: One element per member}

  /api/v1/brokers:
    get:
      operationId: listBrokers
      tags: [tables]
      summary: The registered broker processes
      responses:
        "200":
          description: The processes, sorted by cluster and address
          headers: *stale
        "503": {$ref: "#/components/responses/Unavailable"}

  /api/v1/fleet:
    get:
      operationId: getFleet
      tags: [tables]
      summary: The health of broker names and topics
      responses:
        "200": {description: The fleet, headers: *stale}
        "503": {$ref: "#/components/responses/Unavailable"}

  /api/v1/views:
    get:
      operationId: listViews
      tags: [tables]
      summary: The address views
      responses:
        "200":
          description: The views, sorted by name
          headers: *stale
        "503": {$ref: "#/components/responses/Unavailable"}

  /api/v1/kv:
    get:
      operationId: getKv
      tags: [tables]
      summary: All KV entries
      responses:
        "200": {description: The entries of each namespace, headers: *stale}
        "503": {$ref: "#/components/responses/Unavailable"}

  /api/v1/topics/lost:
    get:
      operationId: listLostTopics
      tags: [tables]
      summary: A page of the topics that lost their last route with a broker, as far as this node remembers
      responses:
        "200": {description: The page, headers: *stale}

  /api/v1/kv/entries:
    get:
      operationId: listKvEntries
      tags: [tables]
      summary: A page of this node's KV entries, ready or not. The search ignores values.
      responses:
        "200": {description: The page, headers: *stale}

  /api/v1/changes:
    get:
      operationId: listChanges
      tags: [history]
      summary: A page of the history, newest first
      responses:
        "200": {description: The page, headers: *stale}

  /api/v1/history:
    get:
      operationId: getHistory
      tags: [history]
      summary: The history of one subject or section
      description: Needs exactly one of `about`, `setting`, `user`, `view`, `section`, or `namespace` with `key`.
      responses:
        "200": {description: The history, headers: *stale}
        "503": {$ref: "#/components/responses/Unavailable"}

  /api/v1/watch:
    get:
      operationId: watch
      tags: [history]
      summary: A stream of changes
      description: Returns 503 if the node has no leader, or already serves as many watches as it can.
      parameters:
        - {name: Last-Event-ID, in: header, schema: {type: integer, minimum: 0}, description: "Overrides `from`."}
      responses:
        "200":
          description: Server-sent events. Each one's `data` is a `WatchEvent`, and its `id` the revision to resume from.
          content:
            text/event-stream:
              schema: {type: string}
              x-event-data: {$ref: "#/components/schemas/WatchEvent"}
        "409":
          description: The revision is not from this cluster, or was lost in a restore
          content: {text/plain: {schema: {type: string}}}
        "410":
          description: The revision is compacted
          content: {text/plain: {schema: {type: string}}}
        "503": {$ref: "#/components/responses/Unavailable"}

  /api/v1/members:
    post:
      operationId: changeMembers
      tags: [operations]
      summary: Change the members. Responds once the change is complete, or after 110 s.
      responses:
        "200": {description: The members, headers: *changed}
        "409": {$ref: "#/components/responses/Failed"}

  /api/v1/transfer:
    post:
      operationId: transferLeadership
      tags: [operations]
      summary: Transfer leadership
      responses:
        "200": {description: Leadership has moved, headers: *changed}
        "409": {$ref: "#/components/responses/Failed"}

  /api/v1/drain:
    post:
      operationId: drainNode
      tags: [operations]
      summary: Drain this node. Responds once leadership has moved and the clients have left.
      responses:
        "200": {description: "The node's status", headers: *changed}
        "409": {$ref: "#/components/responses/Failed"}
    delete:
      operationId: undrainNode
      tags: [operations]
      summary: Let this node accept clients again
      responses:
        "200": {description: "The node's status", headers: *changed}

  /api/v1/alerts:
    post:
      operationId: acknowledgeAlert
      tags: [operations]
      summary: Acknowledge an alert on all nodes, or withdraw the acknowledgment
      responses:
        "200": {description: The request, headers: *changed}
        "409": {$ref: "#/components/responses/Failed"}

  /api/v1/controller:
    get:
      operationId: getController
      tags: [controller]
      summary: The controlled groups. Needs a leader.
      responses:
        "200": {description: The controller's state}
        "409": {$ref: "#/components/responses/Failed"}
        "503": {$ref: "#/components/responses/Unavailable"}

  /api/v1/controller/elect:
    post:
      operationId: electMaster
      tags: [controller]
      summary: Switch a group over to another replica
      responses: &groupChange
        "200": {description: What changed, headers: *changed}
        "409": {$ref: "#/components/responses/Failed"}
        "503": {$ref: "#/components/responses/Unavailable"}

  /api/v1/controller/import:
    post:
      operationId: importGroup
      tags: [controller]
      summary: Copy a group's state from another controller
      responses: *groupChange

  /api/v1/controller/maintenance:
    post:
      operationId: maintainGroup
      tags: [controller]
      summary: Pause elections, exclude a replica from them, or prepare one to stop
      responses:
        "200": {description: What changed, headers: *changed}
        "409": {$ref: "#/components/responses/Failed"}
        "503": {$ref: "#/components/responses/Unavailable"}

  /api/v1/users:
    get:
      operationId: listUsers
      tags: [users]
      summary: The users, without their secrets
      responses:
        "200": {description: All users, headers: *stale}
        "503": {$ref: "#/components/responses/Unavailable"}
    post:
      operationId: changeUser
      tags: [users]
      summary: Add, replace or delete a user, rotate its secret, or change its role
      responses:
        "200": {description: All users, headers: {x-stale: {$ref: "#/components/headers/Stale"}, x-changed: {$ref: "#/components/headers/Changed"}}}
        "409": {$ref: "#/components/responses/Failed"}
        "503": {$ref: "#/components/responses/Unavailable"}

  /api/v1/lockouts:
    post:
      operationId: listLockouts
      tags: [users]
      summary: Whom a change of a user or an access setting would lock out; it changes nothing
      responses:
        "200": {description: One page, headers: *changed}
        "409": {$ref: "#/components/responses/Failed"}
        "503": {$ref: "#/components/responses/Unavailable"}

  /api/v1/tokens:
    get:
      operationId: listTokens
      tags: [users]
      summary: The names of the tokens in every member's own file
      responses:
        "200": {description: One element per member}

  /api/v1/identity:
    get:
      operationId: getIdentity
      tags: [users]
      summary: The user and the role that the request's credential has at this node
      responses:
        "200": {description: The sender}

  /api/v1/requests:
    get:
      operationId: listRequests
      tags: [users]
      summary: The audit log of every member, since its start
      responses:
        "200": {description: One element per member}

  /api/v1/clients:
    get:
      operationId: listClients
      tags: [users]
      summary: The callers of the RocketMQ port, as all members have seen them
      responses:
        "200": {description: One page}

components:
  securitySchemes:
    token:
      type: http
      scheme: bearer
      description: >-
        A user's `NAME:SECRET`, or a token from `raft-namesrv token`. An operation that lists only this scheme needs the
        role `operator`. With `httpTrustLoopback=true`, programs on the node's host need none.
    signature:
      type: apiKey
      in: header
      name: x-signature
      description: >-
        For reads, in place of a token: `ACCESS_KEY:MAC`. `MAC` is the Base64 of the HMAC-SHA-256 of the path with its query,
        under the user's secret.

  headers:
    Stale:
      description: Present if the node may lack acknowledged writes
      schema: {type: string, const: "true"}
    Changed:
      description: Whether the request has changed anything, or without a dry run would have
      schema: {type: string, enum: ["true", "false"]}
    ErrorCode:
      description: >-
        Present on some errors. After `outcome-unknown`, the change may have been applied or may still be. After
        the other codes, nothing was changed.
      schema: {type: string, x-extensible-enum: [no-leader, refused, not-caught-up, not-found, outcome-unknown]}

  responses:
    Ready:
      description: The node is ready. The text says if it has lost the leader, so that responses may be stale.
      content: {text/plain: {schema: {type: string}}}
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
    Forbidden:
      description: The token's user lacks the role `operator`, or the port needs TLS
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

    # Parts that several types share. The generator refers to them wherever they fit.

    MemberAnswer:
      description: One member's part of a response. It has either `answer`, or `code` and `error`.
      type: object
      required: [id]
      properties:
        id: {type: integer, description: "The node's ID"}
        code:
          type: string
          x-extensible-enum: [unavailable, unsupported, refused]
          description: "`unsupported` if the member responded without a result, as an older or a stopping node does. `refused` if it\nhas later users or access settings, which do not admit the caller."
        error: {type: string, description: "Why the member did not answer"}

    Page:
      description: Up to 50 `items` of a list
      type: object
      required: [revision, total, offset]
      properties:
        revision: {$ref: "#/components/schemas/Revision"}
        total: {type: integer, description: "The number of items that match the query"}
        offset: {type: integer, description: "How many of them precede this page"}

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

    Marks:
      type: array
      items: {$ref: "#/components/schemas/Mark"}

    Unlisted:
      description: As this node sees them
      type: array
      items: {$ref: "#/components/schemas/UnlistedTopics"}

    # RocketMQ's route, which is encoded without a Rust type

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
