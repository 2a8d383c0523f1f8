/** Endpoint declarations: Raft, autopilot, the gossip keyring, cluster status and snapshots. */

import { SMALL_BODY, STREAMED_BODY } from '../../framework/body-limits.ts'
import { type Endpoint, NO_PERMISSION, requires, viaRpc } from '../../framework/endpoint.ts'
import { BLOCKING_PARAMS, CONSISTENCY_HEADERS, get, post, put, QUERY_HEADERS, READ_PARAMS } from '../common.ts'
import { agentlessStatus } from './agentless.ts'
import { autopilotConfiguration, autopilotState, dismissServer, serverHealth } from './autopilot.ts'
import { backups } from './backups.ts'
import { ENROLLMENT_ENDPOINTS } from './enrollment.ts'
import { featureGate, featureGates } from './feature-gates.ts'
import { federation } from './federation.ts'
import { raftConfiguration, raftPeer, rpcMethods, skipEntry, transferLeader, usage } from './operator.ts'
import { compareReplicas, rebuildReplica, replicas } from './replicas.ts'
import { snapshot } from './snapshot.ts'
import { leader, peers } from './status.ts'
import { operatorTop } from './top.ts'

export const OPERATOR_ENDPOINTS: readonly Endpoint[] = [
  get('/v1/operator/raft/configuration', raftConfiguration, {
    summary: 'List the Raft peers',
    permission: viaRpc('Operator.RaftGetConfiguration'),
    parameters: READ_PARAMS,
    response: 'RaftConfiguration',
  }),
  {
    path: '/v1/operator/raft/peer',
    handler: raftPeer,
    methods: {
      DELETE: {
        summary: 'Remove a Raft peer by ID or address',
        permission: viaRpc('Operator.RaftRemovePeerByID'),
        parameters: ['dc', 'id', 'address'],
      },
    },
  },
  post('/v1/operator/raft/transfer-leader', transferLeader, SMALL_BODY, {
    summary: 'Transfer leadership to the given server, or to the most up-to-date one',
    permission: viaRpc('Operator.TransferLeader'),
    parameters: ['dc', 'id'],
    response: 'LeaderTransfer',
  }),
  post('/v1/operator/raft/skip-entry', skipEntry, SMALL_BODY, {
    summary: 'Resume the servers that have stalled on a log entry (a Proconsul extension)',
    permission: viaRpc('Operator.RaftSkipEntry'),
    parameters: ['dc', 'entry', 'lost-server'],
    response: 'SkippedEntry',
  }),
  get('/v1/operator/federation', federation, {
    summary: 'Test the other datacenters, and report what fails to replicate (a Proconsul extension)',
    permission: viaRpc('Operator.Federation'),
    parameters: ['dc'],
    response: 'FederationReport',
  }),
  get('/v1/operator/replicas', replicas, {
    summary: "Read the latest comparison of the servers' states (a Proconsul extension)",
    permission: viaRpc('Operator.Replicas'),
    parameters: READ_PARAMS,
    response: 'ReplicaComparison',
  }),
  put('/v1/operator/replicas/compare', compareReplicas, SMALL_BODY, {
    summary: "Compare the servers' states now (a Proconsul extension)",
    permission: viaRpc('Operator.CompareReplicas'),
    parameters: ['dc'],
    response: 'ReplicaComparison',
  }),
  put('/v1/operator/replicas/rebuild', rebuildReplica, SMALL_BODY, {
    summary: "Replace a server's state with that of another (a Proconsul extension)",
    permission: viaRpc('Operator.RebuildReplica'),
    parameters: ['dc', 'server', 'from-server'],
    response: 'RebuiltReplica',
  }),
  ...ENROLLMENT_ENDPOINTS,
  {
    path: '/v1/operator/keyring',
    handler: async (exchange) => (await import('./keyring.ts')).keyring(exchange),
    bodyLimit: SMALL_BODY,
    methods: {
      GET: {
        summary: 'List the gossip encryption keys and how many members have each',
        permission: requires('keyring:read'),
        parameters: ['relay-factor', 'local-only'],
        response: 'Keyring[]?',
      },
      POST: {
        summary: 'Install a gossip encryption key on all members',
        permission: requires('keyring:write'),
        parameters: ['relay-factor'],
        body: 'KeyringRequest',
      },
      PUT: {
        summary: 'Change the primary gossip encryption key',
        permission: requires('keyring:write'),
        parameters: ['relay-factor'],
        body: 'KeyringRequest',
      },
      DELETE: {
        summary: 'Remove a gossip encryption key from all members',
        permission: requires('keyring:write'),
        parameters: ['relay-factor'],
        body: 'KeyringRequest',
      },
    },
  },
  {
    path: '/v1/operator/autopilot/configuration',
    handler: autopilotConfiguration,
    bodyLimit: SMALL_BODY,
    methods: {
      GET: {
        summary: 'Read the autopilot configuration',
        permission: viaRpc('Operator.AutopilotGetConfiguration'),
        parameters: READ_PARAMS,
        response: 'AutopilotConfiguration',
      },
      PUT: {
        summary: 'Update the autopilot configuration',
        permission: viaRpc('Operator.AutopilotSetConfiguration'),
        parameters: ['dc', 'cas'],
        body: 'GivenAutopilotConfiguration',
        response: 'Boolean',
      },
    },
  },
  get('/v1/operator/autopilot/health', serverHealth, {
    summary: 'Read the health of the servers: 429 if any is unhealthy',
    permission: viaRpc('Operator.ServerHealth'),
    parameters: ['dc'],
    response: 'AutopilotHealth',
    statuses: {
      429: { description: 'A server is unhealthy; the body is the same JSON as for 200', response: 'text' },
    },
  }),
  get('/v1/operator/autopilot/state', autopilotState, {
    summary: 'Read the autopilot state',
    permission: viaRpc('Operator.AutopilotState'),
    parameters: ['dc'],
    response: 'AutopilotState',
  }),
  {
    path: '/v1/operator/autopilot/missing/{server}',
    handler: dismissServer,
    methods: {
      DELETE: {
        summary: 'Stop reporting a removed server as missing (a Proconsul extension)',
        permission: viaRpc('Operator.DismissServer'),
        parameters: ['dc'],
        statuses: { 404: { description: 'No missing server has that name or ID', response: 'text' } },
      },
    },
  },
  get('/v1/operator/agentless', agentlessStatus, {
    summary: 'Read the status of leases, external checks and their checkers',
    permission: viaRpc('Agentless.Status'),
    parameters: ['dc'],
    response: 'AgentlessStatus',
  }),
  get('/v1/operator/backups', backups, {
    summary: 'Read the status of scheduled backups',
    permission: viaRpc('Operator.Backups'),
    parameters: BLOCKING_PARAMS,
    response: 'BackupStatuses',
    headers: CONSISTENCY_HEADERS,
    blocking: true,
  }),
  get('/v1/operator/features', featureGates, {
    summary: 'List the feature gates',
    permission: viaRpc('Operator.FeatureGates'),
    parameters: BLOCKING_PARAMS,
    response: 'FeatureGate[]',
    headers: CONSISTENCY_HEADERS,
    blocking: true,
  }),
  {
    path: '/v1/operator/feature/{gate}',
    handler: featureGate,
    bodyLimit: SMALL_BODY,
    methods: {
      GET: {
        summary: 'Read a feature gate',
        permission: viaRpc('Operator.FeatureGates'),
        parameters: BLOCKING_PARAMS,
        response: 'FeatureGate',
        headers: CONSISTENCY_HEADERS,
        blocking: true,
        statuses: { 404: { description: 'There is no such gate', response: 'text' } },
      },
      PUT: {
        summary: 'Enable or disable a feature gate',
        permission: viaRpc('Operator.SetFeatureGate'),
        parameters: ['dc', 'cas'],
        body: 'FeatureGateSetting',
        response: 'FeatureGateSet',
        statuses: { 404: { description: 'There is no such gate', response: 'text' } },
      },
    },
  },
  get('/v1/internal/rpc/methods', rpcMethods, {
    summary: 'List the names of the RPC methods',
    permission: requires('operator:read'),
    response: 'Text[]',
  }),
  get('/v1/operator/top', operatorTop, {
    summary: 'List the callers that cause the most load on the servers',
    permission: viaRpc('Operator.Top'),
    parameters: ['dc', 'node', 'group-by', 'sort', 'limit'],
    response: 'TopReport',
  }),
  get('/v1/operator/usage', usage, {
    summary: 'Count nodes, services and service instances',
    permission: viaRpc('Operator.Usage'),
    parameters: [...BLOCKING_PARAMS, 'global'],
    response: 'Usage',
    headers: CONSISTENCY_HEADERS,
    blocking: true,
  }),
]

export const STATUS_ENDPOINTS: readonly Endpoint[] = [
  get('/v1/status/leader', leader, {
    summary: 'Read the address of the Raft leader',
    permission: NO_PERMISSION,
    parameters: ['dc'],
    response: 'Text',
  }),
  get('/v1/status/peers', peers, {
    summary: 'List the addresses of the Raft peers',
    permission: NO_PERMISSION,
    parameters: ['dc'],
    response: 'Text[]',
  }),
]

export const SNAPSHOT_ENDPOINTS: readonly Endpoint[] = [
  {
    path: '/v1/snapshot',
    handler: snapshot,
    bodyLimit: STREAMED_BODY,
    streaming: true,
    methods: {
      GET: {
        summary: 'Save a snapshot of the cluster state',
        // A snapshot contains the secrets of all tokens.
        permission: requires('acl:write'),
        parameters: ['dc', 'stale'],
        response: 'gzip',
        headers: QUERY_HEADERS,
      },
      PUT: {
        summary: 'Restore the cluster state from a snapshot',
        permission: requires('acl:write'),
        parameters: ['dc'],
        body: 'binary',
      },
    },
  },
]
