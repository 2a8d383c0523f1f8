/** What the declarations of endpoints, whose summaries have one line and whose parameters are shared, leave open. */
import type { SchemaName } from '../../../src/serve/http/openapi/components/schemas.ts'

export const ENDPOINT_NOTES: Readonly<Record<string, string>> = {
  'PUT /v1/kv/{key}':
    'The body is the value. The response is `false` if `cas`, `acquire` or `release` did not succeed.',
  'DELETE /v1/kv/{key}': 'The response is `false` if `cas` did not succeed.',
  'PUT /v1/session/create': 'The body is optional.',
  'PUT /v1/session/renew/{id}': 'The status is 404 if the session has ended.',
  'PUT /v1/txn': 'Takes up to 128 operations. If one fails, none is applied.',
  'PUT /v1/agent/token/{type}':
    'The type is `default`, `agent`, `agent_recovery`, `replication`, `config_file_service_registration` or `dns`.',
  'PUT /v1/agent/service/register':
    'The agent runs its checks and keeps it in the catalog. A service with the same ID is replaced.',
  'PUT /v1/catalog/register':
    'This is for nodes without an agent: an agent removes from its node whatever it does not know.',
  'PUT /v1/catalog/renew/{check}':
    'It needs `proconsul.agentless.leases` on the servers. The status is 400 if the check is not a lease.',
  'GET /v1/catalog/monitors': 'It needs `service` or `node`, and returns up to 1,000 checks.',
  'PUT /v1/event/fire/{name}': 'The body is the payload. Events are gossiped: they are not stored, and may be lost.',
  'GET /v1/follow': 'See [event streams](../http-api.md#event-streams).',
  'PUT /v1/acl/bootstrap': 'It works only once in a cluster.',
}

const CAS = 'Check-and-set: apply only if ModifyIndex equals this value'
const TAG = 'Tag that instances must have; may be repeated'
const TAGGED = ['catalog/service', 'catalog/connect', 'health/service', 'health/connect', 'health/ingress']

/** By `METHOD path?parameter`. They replace the shared description. */
export const PARAMETER_NOTES: Readonly<Record<string, string>> = {
  'GET /v1/kv/{key}?after': 'With page-size: start after this key, as `X-Consul-Next-After` gives it',
  'GET /v1/kv/{key}?limit': 'With history: maximum number of versions',
  'GET /v1/kv-changes/{prefix}?after': 'Start after this index, like `Last-Event-ID`',
  'GET /v1/follow?after': 'Resume after the event with this ID, like `Last-Event-ID`',
  'PUT /v1/catalog/renew/{check}?node': "Name of the check's node; required",
  'GET /v1/catalog/monitors?node': 'Return only the checks of this node',
  'GET /v1/catalog/monitors?service': 'Return only the checks of this service',
  'GET /v1/operator/top?node': 'Report only on the server of this name',
  'GET /v1/internal/ui/health-history?node': 'Return only the checks of this node and its services',
  'GET /v1/internal/ui/health-history?service': 'Return only the checks of this service, its proxies and their nodes',
  'PUT /v1/event/fire/{name}?node': 'Regular expression on the names of the nodes that receive the event',
  'PUT /v1/event/fire/{name}?service': 'Regular expression on service names; only their nodes receive the event',
  'GET /v1/acl/explain?name': 'Name of the key, service or other object',
  'GET /v1/event/list?name': 'Return only events with this name',
  'PUT /v1/event/fire/{name}?tag': "Regular expression on that service's tags",
  'GET /v1/connect/intentions/match?name': 'Name of the service to match',
  'GET /v1/agent/metrics?format': '`prometheus` returns the text format of Prometheus',
  'GET /v1/agent/health/service/id/{id}?format': '`text` returns only the status',
  'GET /v1/agent/health/service/name/{name}?format': '`text` returns only the status',
  'DELETE /v1/config/{kind}/{name}?cas': CAS,
  'PUT /v1/operator/autopilot/configuration?cas': CAS,
  'PUT /v1/operator/feature/{gate}?cas': 'Applies only if `PolicyIndex` equals this value; 0 always applies.',
  ...Object.fromEntries(['node', 'service', 'tag'].map((name) => [`GET /v1/event/list?${name}`, 'Has no effect'])),
  ...Object.fromEntries(TAGGED.map((path) => [`GET /v1/${path}/{service}?tag`, TAG])),
}

export const OBJECT_NOTES: Partial<Record<SchemaName, string>> = {
  KVPair: '`Session` holds the lock on the key, and `LockIndex` counts how often the lock was acquired.',
  CheckServiceNode:
    '`Checks` has those of the node and of the instance. Connect to `Service.Address`, or if that is empty to `Node.Address`.',
  ServiceNode: 'Connect to `ServiceAddress`, or if that is empty to `Address`.',
  Monitor:
    '`Checker` is the agent that last ran the probe, or the leader that holds the lease. `LastAt` is the last probe or renewal, `NextAt` the next probe or the expiry, and `DeregisterAt` the earliest deregistration: RFC 3339 times, or empty. `Problem` says why the check is not watched, or its deregistration is held.',
  MonitorTotals: '`RecentlyFailed` counts towards a pause of deregistration.',
  CheckerStatus:
    "`StandingDown` means that a consul-esm is healthy. `Waiting` counts the probes that are due, but exceed the checker's capacity. `PingProblem` is empty if the checker can send pings.",
  Member:
    '`Status` is 1 for alive, 2 for leaving, 3 for left and 4 for failed. Servers have the tag `role` = `consul`.',
  TxnResponse: '`OpIndex` is the position of a failed operation, from 0. Writes return no `Value`.',
}
