/** The Go client's tests that are known to fail, by reason. A name with a slash is a subtest. */
import type { Pending } from './outside-suite.ts'

const WITHOUT_CERTIFICATE = 'TestAPI_ClientTLSOptions/client_without_cert,_validation'

const PENDING_IN_BOTH: Pending = {
  'an intention without metadata has `"Meta": {}`, which Go decodes as an empty map instead of nil': [
    'TestAPI_ConnectIntentionCreateListGetUpdateDelete',
  ],
  'Go execution traces, which do not exist in Node.js': ['TestAPI_DebugTrace'],
}

export const PENDING: Pending = {
  ...PENDING_IN_BOTH,
  'without a client certificate, OpenSSL sends the alert "certificate required" instead of "bad certificate"': [
    WITHOUT_CERTIFICATE,
  ],
}

export const PENDING_IN_NEWEST: Pending = {
  ...PENDING_IN_BOTH,
  'the resource API under /api, of the abandoned catalog v2': ['TestAPI_RawV2ExportedServices'],
  "usage has no count for Enterprise's inference gateways; the older suite requires its absence": [
    'TestAPI_OperatorUsage',
  ],
  "a service's content hash is that of Consul 1.16, as the older suite requires": ['TestAPI_AgentService'],
  'without a metrics sink, gauges have no host name, as the older suite requires': ['TestAPI_AgentMetrics'],
}

/** Tests that a race decides, whose result says nothing. */
export const RACING_IN_NEWEST: Pending = {
  "Go's HTTP/2 client reports either the TLS alert or its own failed write, also with Consul; see host/tls/server.test.ts":
    [WITHOUT_CERTIFICATE],
  'autopilot promotes servers every 10 s, as in Consul 1.16, and the test waits less': [
    'TestAPI_OperatorRaftLeaderTransfer',
  ],
}
