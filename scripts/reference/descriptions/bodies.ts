/** Descriptions of the fields of request bodies, by the name of their schema. */
import type { SchemaName } from '../../../src/serve/http/openapi/components/schemas.ts'
import { type Descriptions, section } from '../field-tables.ts'
import { ACL_BODIES } from './acl-bodies.ts'
import { ENTERPRISE, INDEXES, MESH_GATEWAY, META, READ_ONLY } from './common.ts'
import { JWT_REQUIREMENT, PERMISSIONS } from './intention-entries.ts'
import {
  CATALOG_CHECK,
  CATALOG_INDEXES,
  CATALOG_NODE,
  CATALOG_SERVICE,
  CHECK_DEFINITION,
  SERVICE_DEFINITION,
} from './services.ts'

const TOKEN = 'Has no effect: send the token in a header.'
const VERB = '`get`, `set`, `cas`, `delete` or `delete-cas`. The `cas` verbs compare the `ModifyIndex` of the object.'
const UNUSED = 'Accepted for older clients; has no effect.'

const TRANSACTION_OPERATION = section('Operation', {
  KV: [
    'An operation on keys. Each operation has exactly one of `KV`, `Node`, `Service` and `Check`.',
    {
      Verb:
        'Writes: `set`, `cas`, `lock`, `unlock`, `delete`, `delete-cas`, `delete-tree`. Reads: `get` (fails if the key is missing), ' +
        '`get-or-empty`, `get-tree`. Conditions: `check-index`, `check-session`, `check-not-exists`.',
      Key: 'The key, or the prefix for the `-tree` verbs.',
      Value: 'The value to write.',
      Flags: 'An opaque 64-bit number to store with it.',
      Index: 'For `cas`, `delete-cas` and `check-index`: the `ModifyIndex` that the key must have.',
      Session: 'For `lock`, `unlock` and `check-session`: the ID of the session.',
      ExpireAfter: 'Deletes the key after this time.',
    },
  ],
  Node: ['An operation on a node.', { Verb: VERB, Node: ['The node.', { ...CATALOG_NODE, ...CATALOG_INDEXES }] }],
  Service: [
    'An operation on a service instance.',
    {
      Verb: VERB,
      Node: 'Name of its node.',
      Service: ['The instance. Its `Connect` and `TaggedAddresses` are dropped.', CATALOG_SERVICE],
    },
  ],
  Check: ['An operation on a check.', { Verb: VERB, Check: ['The check. Its `Type` is dropped.', CATALOG_CHECK] }],
})

const PREPARED_QUERY = section('Prepared query', {
  Name: 'Name by which the query is executed, also in DNS. For a template, the prefix of the names that it serves.',
  ID: READ_ONLY,
  Service: [
    'What to look up.',
    {
      Service: 'Name of the service.',
      Tags: 'Tags that instances must have; a tag with a leading `!` must be absent.',
      NodeMeta: 'Metadata that their nodes must have.',
      ServiceMeta: 'Metadata that the instances must have.',
      OnlyPassing: 'Also excludes instances with a warning, not only critical ones.',
      IgnoreCheckIDs: 'Checks that do not count for health.',
      Near: "Sorts by distance from this node, from the agent (`_agent`) or from the client's address (`_ip`). Random by default.",
      Connect: 'Returns the proxies and native instances that accept mesh connections.',
      Peer: 'Looks among the instances imported from this peer.',
      Failover: [
        'Where to look if no instance is healthy.',
        {
          NearestN: 'Number of nearest datacenters to try first.',
          Datacenters: 'Datacenters to try next, in order.',
          Targets: [
            'Datacenters and peers to try in order, instead of the two fields above.',
            { Datacenter: 'A datacenter.', Peer: 'A peer instead.' },
          ],
        },
      ],
      SamenessGroup: ENTERPRISE,
    },
  ],
  DNS: ['Settings of DNS lookups.', { TTL: 'TTL of the records, such as `10s`.' }],
  Template: [
    // biome-ignore lint/suspicious/noTemplateCurlyInString: the syntax of query templates
    'Makes the query a template, in whose strings `${name.full}`, `${name.prefix}`, `${name.suffix}` and `${match(N)}` are replaced.',
    {
      Type: '`name_prefix_match`.',
      Regexp: 'A regular expression on the requested name, whose groups are available as `match(N)`.',
      RemoveEmptyTags: 'Drops tags that are empty after the replacement.',
    },
  ],
  Session: 'A session at whose end the query is deleted.',
  Token: "ACL token with which the query runs; the caller's by default.",
  ...INDEXES,
})

const INTENTION = section('Intention', {
  SourceName: 'Name of the calling service, or `*`.',
  SourcePeer: 'Refused: name the peer in a `service-intentions` entry.',
  DestinationName: 'Name of the called service, or `*`.',
  Action: '`allow` or `deny`.',
  Permissions: [`${PERMISSIONS[0]} Only in a write by name.`, PERMISSIONS[1]],
  JWT: ['Has no effect here: require a JWT in a permission, or in the `service-intentions` entry.', JWT_REQUIREMENT],
  Description: 'Free text of up to 512 bytes.',
  Meta: `${META} A write by name cannot change it.`,
  SourceType: 'Always `consul`.',
  SourceNS: 'Always `default`.',
  DestinationNS: 'Always `default`.',
  DefaultAddr: UNUSED,
  DefaultPort: UNUSED,
  ID: READ_ONLY,
  Precedence: READ_ONLY,
  CreatedAt: READ_ONLY,
  UpdatedAt: READ_ONLY,
  Hash: READ_ONLY,
  ...INDEXES,
})

export const BODIES: Partial<Record<SchemaName, Descriptions>> = {
  ...ACL_BODIES,
  ServiceDefinition: SERVICE_DEFINITION,
  CheckDefinition: CHECK_DEFINITION,
  CheckUpdate: section('Check update', {
    Status: '`passing`, `warning` or `critical`.',
    Output: 'Text to store with the check.',
  }),
  CatalogRegistration: section('Registration', {
    ...CATALOG_NODE,
    SkipNodeUpdate: 'Leaves an existing node unchanged. Otherwise `Address` is required.',
    Service: ['A service instance on the node.', CATALOG_SERVICE],
    Check: ['A check of the node or of one of its services.', CATALOG_CHECK],
    Checks: ['Several checks.', CATALOG_CHECK],
    Token: TOKEN,
    ...INDEXES,
  }),
  CatalogDeregistration: section('Deregistration', {
    Node: 'Name of the node. Without `ServiceID` and `CheckID`, it is removed with all its services and checks.',
    ServiceID: 'Removes only this instance, with its checks.',
    CheckID: 'Removes only this check.',
    Datacenter: "Datacenter of the node; the agent's by default.",
    Address: UNUSED,
    PeerName: 'Used only by the servers.',
    Token: TOKEN,
  }),
  SessionRequest: section('Session', {
    Name: 'Free text for operators.',
    TTL: 'The session ends if it is not renewed within this time, from `session_ttl_min` (`10s`) to `24h`. The servers may allow twice as long.',
    Behavior: 'What happens to its locked keys when it ends: `release` (default) or `delete`.',
    LockDelay:
      'Time after its end during which these keys cannot be locked; `15s` by default. More than `60s` acts as `60s`.',
    Node: "The node that it belongs to; the agent's by default.",
    NodeChecks: 'IDs of node checks whose failure ends the session; `["serfHealth"]` by default.',
    ServiceChecks: ['Service checks whose failure ends it.', { ID: 'ID of the check.', Namespace: ENTERPRISE }],
    Checks: 'Deprecated: use `NodeChecks`.',
    ID: READ_ONLY,
    ...INDEXES,
  }),
  TxnOps: TRANSACTION_OPERATION,
  PreparedQueryRequest: PREPARED_QUERY,
  GivenIntention: INTENTION,
  ConnectAuthorizationRequest: section('Connection to authorize', {
    Target: 'Name of the called service.',
    ClientCertURI: "The SPIFFE ID in the caller's certificate.",
    ClientCertSerial: 'Serial number of that certificate. Has no effect: certificates are not revoked.',
  }),
  DiscoveryChainOverrides: section('Chain overrides', {
    OverrideProtocol: 'Compiles the chain for this protocol.',
    OverrideConnectTimeout: 'Replaces the connect timeout of all resolvers.',
    OverrideMeshGateway: MESH_GATEWAY,
  }),
  GivenCaConfiguration: section('CA configuration', {
    Provider: '`consul`, `vault` or `aws-pca`.',
    Config: "The provider's [settings](../configuration/servers.md#ca-settings), by their API names.",
    ForceWithoutCrossSigning:
      'Rotates even if the old CA cannot cross-sign. Connections fail until all certificates are renewed.',
    State: "The provider's own state. Leave it out, or send it back unchanged.",
    ...INDEXES,
  }),
  GivenVirtualIps: section('Virtual IPs', {
    Service: 'Name of the service.',
    ManualVIPs: 'The IP addresses to assign to it, replacing earlier ones.',
  }),
  PeeringTokenRequest: section('Token request', {
    PeerName: 'The name that this cluster gives the peer.',
    ServerExternalAddresses: "The `host:port` addresses that the peer should dial, instead of the servers' own.",
    Meta: META,
  }),
  PeeringEstablishRequest: section('Establish request', {
    PeerName: 'The name that this cluster gives the peer.',
    PeeringToken: 'The token that the peer generated.',
    Meta: META,
  }),
  DrainRequest: section('Drain request', {
    Node: 'Alone, it selects the node itself; otherwise the instances on it.',
    ServiceName: 'Selects the instances of this service.',
    ServiceID: 'Selects the instances with this ID. Needs `Node` or `ServiceName`.',
    Tag: 'Selects the instances with this tag. Needs `ServiceName`.',
    Reason: 'Why it is drained, in one line.',
    Author: 'Who drains it. It is not verified.',
    Duration: 'How long the drain lasts; by default until it is stopped.',
    Force: 'Drains even the last healthy instance, or a target that is named in full and is not registered.',
    DryRun: 'Only reports what would be drained.',
  }),
  FailoverRequest: section('Failover request', {
    Service: 'Optional. It must equal the name in the URL.',
    Datacenters: 'The targets in order of preference. A datacenter skips itself.',
    Nearest: 'Instead of `Datacenters`: all other datacenters, by round-trip time.',
    Tags: 'Lookups with these tags fail over too.',
  }),
  FeatureGateSetting: section('Feature gate setting', { Enabled: 'Whether the gate is on.' }),
  JoinTokenRequest: section('Join token request', {
    Role: 'What the machine becomes. The default is `client`.',
    Node: 'The only node name that the token is valid for. By default it is valid for any unused name.',
    TTL: 'The time until the token expires. The default is one hour.',
    UsesMax: 'The number of machines that can join with it. The default is 1.',
    Datacenter: 'The datacenter that the machine joins. For a server it may be a new one, which becomes a secondary.',
    ExpireAfter: 'How long a client agent may be absent before its record expires. By default it never does.',
  }),
  ConfirmationRequest: section('Confirmation request', {
    Codes: 'The output of `consul cluster code` on each machine.',
    Exclusive: 'Withholds further secrets from all other servers, as before the rotation of a CA that has leaked.',
  }),
  RotationRequest: section('Rotation request', {
    Kind: 'What to replace.',
    After: 'The `Version` of the previous response. Without it, a rotation starts, or the unfinished one resumes.',
    Force: 'Ends the step of version `After` although agents lag.',
  }),
  KeyringRequest: section('Keyring request', {
    Key: 'The gossip key, in base64.',
    RelayFactor: 'Number of other members that relay each response, 0 to 5.',
    LocalOnly: 'Must be false. To list only local keys, use the query parameter.',
    Token: 'ACL token, used only if the request has none and the agent no default token.',
  }),
  GivenAutopilotConfiguration: section('Autopilot configuration', {
    CleanupDeadServers: 'Removes failed servers from the Raft configuration.',
    LastContactThreshold: 'Longest time without leader contact for a healthy server.',
    MaxTrailingLogs: 'Most log entries by which a healthy server may lag.',
    MinQuorum: 'Number of voters below which dead servers are not removed.',
    ServerStabilizationTime: 'Time that a new server must be healthy to become a voter.',
    RedundancyZoneTag: ENTERPRISE,
    DisableUpgradeMigration: ENTERPRISE,
    UpgradeVersionTag: ENTERPRISE,
    ...INDEXES,
  }),
  CoordinateUpdate: section('Coordinate update', {
    Node: 'Name of the node.',
    Coord: [
      'Its Vivaldi coordinate, from which round-trip times are estimated.',
      {
        Vec: 'Position in 8 dimensions, in seconds.',
        Height: 'Latency of its access link, in seconds.',
        Adjustment: 'A correction that is added to distances, in seconds.',
        Error: 'Estimated error of the coordinate.',
      },
    ],
    Datacenter: "Datacenter of the node; the agent's by default.",
    Segment: ENTERPRISE,
    Token: TOKEN,
  }),
}
