/** What the declarations of endpoints, whose summaries have one line, leave open. */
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
