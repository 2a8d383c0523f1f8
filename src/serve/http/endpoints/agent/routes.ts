/** Endpoint declarations: the local agent, its services and checks, and user events. */

import { DOCUMENT_BODY, OBJECT_BODY, REGISTRATION_BODY, SMALL_BODY } from '../../framework/body-limits.ts'
import { type Endpoint, filteredBy, NO_PERMISSION, requires, viaRpc } from '../../framework/endpoint.ts'
import * as acl from '../acl/acl.ts'
import { agentDenials } from '../acl/denials.ts'
import { BLOCKING_PARAMS, get, post, put, QUERY_HEADERS } from '../common.ts'
import { agentRoots } from '../mesh/connect-ca.ts'
import { authorize, leaf } from '../mesh/mesh-agent.ts'
import { agentTop } from '../operator/top.ts'
import {
  checkDeregister,
  checkFail,
  checkPass,
  checkRegister,
  checks,
  checkUpdate,
  checkWarn,
  diagnostics,
  forceLeave,
  hostInfo,
  join,
  leave,
  localServices,
  members,
  self,
  serviceDeregister,
  serviceRegister,
  version,
} from './agent.ts'
import { conditionalTags } from './conditional-tags.ts'
import { fireEvent, listEvents } from './event.ts'
import { serviceHealthById, serviceHealthByName } from './health.ts'
import { nodeMaintenance, reload, serviceMaintenance } from './maintenance.ts'
import { certificateMetrics, metrics, metricsStream } from './metrics.ts'
import { monitor } from './monitor.ts'
import { localService } from './service.ts'

/** A service check requires `service:write`, a node check `node:write`. */
const CHECK_WRITE = requires('node:write', 'service:write')

export const AGENT_ENDPOINTS: readonly Endpoint[] = [
  put('/v1/agent/token/{type}', acl.setAgentToken, SMALL_BODY, {
    summary: "Set one of the agent's ACL tokens",
    permission: requires('agent:write'),
    body: 'AgentToken',
  }),
  get('/v1/agent/self', self, {
    summary: "Read the agent's configuration, member information and statistics",
    permission: requires('agent:read'),
    response: 'AgentSelf',
  }),
  get('/v1/agent/host', hostInfo, {
    summary: "Read information about the agent's host",
    permission: requires('operator:read'),
    response: 'AgentHost',
  }),
  put('/v1/agent/maintenance', nodeMaintenance, SMALL_BODY, {
    summary: 'Enable or disable node maintenance mode',
    permission: requires('node:write'),
    parameters: ['enable', 'reason', 'if-node'],
  }),
  put('/v1/agent/reload', reload, SMALL_BODY, {
    summary: "Reload the agent's configuration",
    permission: requires('agent:write'),
  }),
  {
    path: '/v1/agent/restart',
    handler: async (exchange) => (await import('./restart.ts')).restart(exchange),
    bodyLimit: SMALL_BODY,
    methods: {
      GET: {
        summary: 'Read how often the agent has restarted, and whether it is healthy',
        permission: requires('agent:read'),
        response: 'RestartStatus',
      },
      PUT: {
        summary: 'Restart the agent with the installed version and configuration',
        permission: requires('agent:write'),
        parameters: ['force', 'timeout', 'from-job'],
        response: 'RestartStatus',
      },
    },
  },
  {
    path: '/v1/agent/monitor',
    handler: monitor,
    streaming: true,
    methods: {
      GET: {
        summary: "Stream the agent's log",
        permission: requires('agent:read'),
        parameters: ['loglevel', 'logjson'],
        response: 'text',
      },
    },
  },
  get('/v1/agent/metrics', metrics, {
    summary: "Read the agent's metrics",
    permission: requires('agent:read'),
    parameters: ['format'],
    response: ['Metrics', 'text'],
  }),
  get('/v1/agent/metrics/certificates', certificateMetrics, {
    summary: "Read when the CA's, the agent's and its services' certificates expire",
    permission: requires('agent:read'),
    response: 'CertificateReport',
  }),
  {
    path: '/v1/agent/metrics/stream',
    handler: metricsStream,
    streaming: true,
    methods: {
      GET: {
        summary: "Stream the agent's metrics, one JSON object per 10-second interval",
        permission: requires('agent:read'),
        response: 'text',
      },
    },
  },
  get('/v1/agent/top', agentTop, {
    summary: 'List the callers that cause the most load on this agent',
    permission: requires('operator:read'),
    parameters: ['group-by', 'sort', 'limit'],
    response: 'TopReport',
  }),
  get('/v1/agent/denials', agentDenials, {
    summary: 'List what ACLs have refused on this agent',
    permission: requires('agent:read'),
    parameters: ['accessor'],
    response: 'AclDenials',
  }),
  get('/v1/agent/diagnostics', diagnostics, {
    summary: "Test this agent's and the servers' ports, tokens and resources, for consul doctor",
    permission: requires('agent:read'),
    parameters: ['brief'],
    response: 'Diagnostics',
  }),
  get('/v1/agent/dns/explain', async (exchange) => (await import('./dns-explain.ts')).explainDns(exchange), {
    summary: 'Explain why a DNS name has its answer on this agent',
    permission: { ...requires('agent:read'), ...filteredBy('service:read', 'node:read', 'query:read') },
    parameters: ['name', 'relative', 'type', 'limit'],
    response: 'DnsExplanation',
  }),
  get('/v1/agent/version', version, {
    summary: "Read the agent's version",
    permission: NO_PERMISSION,
    response: 'AgentVersion',
  }),
  get('/v1/agent/services', localServices, {
    summary: 'List local services by ID',
    permission: filteredBy('service:read'),
    parameters: ['filter'],
    response: 'AgentServices',
    headers: ['Filtered'],
  }),
  {
    path: '/v1/agent/service/{id}',
    handler: localService,
    literalPath: true,
    methods: {
      GET: {
        summary: 'Read a local service and its content hash',
        permission: requires('service:read'),
        parameters: ['hash', 'wait'],
        response: 'HashedAgentService',
        headers: ['ContentHash'],
        blocking: true,
      },
    },
  },
  get('/v1/agent/checks', checks, {
    summary: 'List local checks by ID',
    permission: filteredBy('node:read', 'service:read'),
    parameters: ['filter'],
    response: 'AgentChecks',
    headers: ['Filtered'],
  }),
  get('/v1/agent/conditional-tags', conditionalTags, {
    summary: 'List the conditional tags of local services, with the output of their probes',
    permission: filteredBy('service:read'),
    response: 'ConditionalTagState[]',
    headers: ['Filtered'],
  }),
  get('/v1/agent/members', members, {
    summary: 'List the members of the LAN or WAN gossip pool',
    permission: filteredBy('node:read'),
    parameters: ['wan', 'segment', 'filter'],
    response: 'Member[]?',
    headers: ['Filtered'],
  }),
  put('/v1/agent/join/{address}', join, SMALL_BODY, {
    summary: 'Join the agent at an address',
    permission: requires('agent:write'),
    parameters: ['wan'],
  }),
  put('/v1/agent/leave', leave, SMALL_BODY, {
    summary: 'Leave the cluster gracefully and shut down',
    permission: requires('agent:write'),
  }),
  put('/v1/agent/force-leave/{node}', forceLeave, SMALL_BODY, {
    summary: 'Force a failed member into the left state',
    permission: requires('operator:write'),
    parameters: ['prune', 'wan'],
  }),
  get('/v1/agent/health/service/id/{id}', serviceHealthById, {
    summary: 'Read the health of a local service: 200 passing, 429 warning, 503 critical',
    permission: requires('service:read'),
    parameters: ['format'],
    response: ['AgentHealth', 'text'],
    headers: ['Reason'],
    statuses: {
      404: {
        description: 'The service is not registered with this agent',
        response: ['AgentHealth', 'Text', 'text'],
        headers: ['Reason'],
      },
      429: {
        description: 'The service is in the warning state',
        response: ['AgentHealth', 'text'],
        headers: ['Reason'],
      },
      503: {
        description: 'The service is critical or in maintenance mode',
        response: ['AgentHealth', 'text'],
        headers: ['Reason'],
      },
    },
  }),
  get('/v1/agent/health/service/name/{name}', serviceHealthByName, {
    summary: 'Read the health of the local instances of a service; the worst sets the status',
    permission: requires('service:read'),
    parameters: ['format'],
    response: ['AgentHealth[]', 'text'],
    headers: ['Reason'],
    statuses: {
      404: {
        description: 'The service is not registered with this agent',
        response: ['AgentHealth[]', 'text'],
        headers: ['Reason'],
      },
      429: {
        description: 'The worst instance is in the warning state',
        response: ['AgentHealth[]', 'text'],
        headers: ['Reason'],
      },
      503: {
        description: 'An instance is critical or in maintenance mode',
        response: ['AgentHealth[]', 'text'],
        headers: ['Reason'],
      },
    },
  }),
  put('/v1/agent/check/register', checkRegister, DOCUMENT_BODY, {
    summary: 'Register a local check',
    permission: CHECK_WRITE,
    body: 'CheckDefinition',
  }),
  put('/v1/agent/check/deregister/{id}', checkDeregister, SMALL_BODY, {
    summary: 'Deregister a local check',
    permission: CHECK_WRITE,
  }),
  put('/v1/agent/check/pass/{id}', checkPass, SMALL_BODY, {
    summary: 'Mark a TTL check as passing',
    permission: CHECK_WRITE,
    parameters: ['note'],
  }),
  put('/v1/agent/check/warn/{id}', checkWarn, SMALL_BODY, {
    summary: 'Mark a TTL check as warning',
    permission: CHECK_WRITE,
    parameters: ['note'],
  }),
  put('/v1/agent/check/fail/{id}', checkFail, SMALL_BODY, {
    summary: 'Mark a TTL check as critical',
    permission: CHECK_WRITE,
    parameters: ['note'],
  }),
  put('/v1/agent/check/update/{id}', checkUpdate, DOCUMENT_BODY, {
    summary: 'Set the status and output of a TTL check',
    permission: CHECK_WRITE,
    body: 'CheckUpdate',
  }),
  post('/v1/agent/connect/authorize', authorize, SMALL_BODY, {
    summary: 'Check whether intentions allow an inbound mesh connection',
    permission: requires('service:write'),
    body: 'ConnectAuthorizationRequest',
    response: 'ConnectAuthorization',
    headers: ['Cache', 'Age'],
  }),
  get('/v1/agent/connect/ca/roots', agentRoots, {
    summary: "List the CA root certificates, using the agent's cache",
    permission: viaRpc('ConnectCA.Roots'),
    parameters: BLOCKING_PARAMS,
    response: 'CaRoots',
    headers: [...QUERY_HEADERS, 'Cache', 'Age'],
  }),
  get('/v1/agent/connect/ca/leaf/{service}', leaf, {
    summary: 'Get a leaf certificate for a service',
    permission: requires('service:write'),
    parameters: BLOCKING_PARAMS,
    response: 'LeafCertificate',
    headers: ['Index', 'Cache', 'Age'],
  }),
  put('/v1/agent/service/register', serviceRegister, REGISTRATION_BODY, {
    summary: 'Register a local service',
    permission: requires('service:write'),
    parameters: ['replace-existing-checks'],
    body: 'ServiceDefinition',
  }),
  put('/v1/agent/service/deregister/{id}', serviceDeregister, SMALL_BODY, {
    summary: 'Deregister a local service',
    permission: requires('service:write'),
    parameters: ['if-node'],
  }),
  put('/v1/agent/service/maintenance/{id}', serviceMaintenance, SMALL_BODY, {
    summary: 'Enable or disable maintenance mode for a local service',
    permission: requires('service:write'),
    parameters: ['enable', 'reason', 'if-node'],
  }),
]

export const EVENT_ENDPOINTS: readonly Endpoint[] = [
  {
    path: '/v1/event/fire/{name}',
    handler: fireEvent,
    // The body is an opaque payload. Up to this size, an oversized one gets Consul's error from the handler, which
    // names the much lower gossip limit.
    bodyLimit: OBJECT_BODY,
    methods: {
      PUT: {
        summary: 'Fire a user event',
        permission: viaRpc('Internal.EventFire'),
        parameters: ['dc', 'node', 'service', 'tag'],
        body: 'binary',
        response: 'UserEvent',
      },
    },
  },
  get('/v1/event/list', listEvents, {
    summary: 'List the recent user events that this agent received',
    permission: filteredBy('event:read'),
    parameters: ['name', 'node', 'service', 'tag', 'index', 'wait'],
    response: 'UserEvent[]',
    headers: ['Index', 'Filtered'],
    blocking: true,
  }),
]
