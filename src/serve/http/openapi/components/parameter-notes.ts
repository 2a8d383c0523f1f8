/** What a shared query parameter means at one endpoint, for the OpenAPI document and the reference pages. */

const CAS = 'Check-and-set: apply only if ModifyIndex equals this value'

/** By `METHOD path?parameter`, in Markdown. They replace the shared description of `parameters.ts`. */
export const PARAMETER_NOTES: Readonly<Record<string, string>> = {
  'GET /v1/kv/{key}?after': 'With page-size: start after this key, as `X-Consul-Next-After` gives it',
  'GET /v1/kv/{key}?limit': 'With history: maximum number of versions',
  'GET /v1/kv-changes/{prefix}?after': 'Start after this index, like `Last-Event-ID`',
  'GET /v1/follow?after': 'Resume after the event with this ID, like `Last-Event-ID`',
  'PUT /v1/catalog/renew/{check}?node': "Name of the check's node; required",
  'GET /v1/catalog/monitors?node': 'Return only the checks of this node',
  'GET /v1/catalog/monitors?service': 'Return only the checks of this service',
  'GET /v1/drains?node': 'Return only the drains of this node and of its instances',
  'GET /v1/drains?service': 'Return only the drains of the instances of this service',
  'GET /v1/operator/top?node': 'Report only on the server of this name',
  'GET /v1/internal/ui/health-history?node': 'Return only the checks of this node and its services',
  'GET /v1/internal/ui/health-history?service': 'Return only the checks of this service, its proxies and their nodes',
  'PUT /v1/event/fire/{name}?node': 'Regular expression on the names of the nodes that receive the event',
  'PUT /v1/event/fire/{name}?service': 'Regular expression on service names; only their nodes receive the event',
  'GET /v1/acl/explain?name': 'Name of the key, service or other object',
  'GET /v1/agent/diagnostics?brief': 'Leave out the tests of tokens, disks and ports, which may take seconds',
  'GET /v1/agent/dns/explain?name': 'DNS name, such as `web.service.consul`; required',
  'GET /v1/agent/dns/explain?limit': 'Instances to list in each group: 10 by default, and at most 1,000',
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
}
