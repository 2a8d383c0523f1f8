/**
 * Decodes the nodes, services and checks of transactions. Consul decodes them into the types of its Go API client
 * (`api.*`) and then copies only some of their fields (agent/txn_endpoint.go). Here all are kept, so that a row can be
 * read and written back.
 */

import {
  type HealthCheck,
  type HealthCheckDefinition,
  healthCheck,
  healthCheckDefinition,
  NO_CHECK,
  NO_DEFINITION,
} from '../../../model/catalog/health.ts'
import { type Node, node } from '../../../model/catalog/node.ts'
import {
  NO_CONNECT,
  NO_SERVICE,
  type NodeService,
  nodeService,
  serviceConnect,
  weights,
} from '../../../model/catalog/service.ts'
import { omit } from '../../../model/field-tables.ts'
import { nanos, plainStruct, zeroOf } from '../../../model/fields.ts'
import { type Decode, JsonError, text, textOf, uint } from '../../../wire/json/decode.ts'
import { decoderOf, decodingOf } from '../../../wire/json/decode-fields.ts'
import { proxy } from './proxy-bodies.ts'

export const txnNode: Decode<Node> = decoderOf(node, { type: 'api.Node' })

/**
 * For a field that Consul's transactions ignore: programs may send anything there, so an invalid value counts as unset.
 */
function ifValid<T>(decode: Decode<T>): Decode<T> {
  return (value, at) => {
    try {
      return decode(value, at)
    } catch (error) {
      if (error instanceof JsonError) return undefined
      throw error
    }
  }
}

/** Only an agent expands a sidecar definition. */
const connect = decoderOf(plainStruct(serviceConnect.name, omit(serviceConnect.fields, 'SidecarService')), {
  type: 'api.AgentServiceConnect',
  ignoreUnknown: true,
})

const validConnect = ifValid(connect)

export const txnService: Decode<NodeService> = decoderOf(nodeService, {
  type: 'api.AgentService',
  overrides: {
    Kind: textOf('api.ServiceKind'),
    Weights: decoderOf(weights, { type: 'api.AgentWeights' }),
    Proxy: proxy,
    Connect: (value, at) => ({ ...NO_CONNECT, ...validConnect(value, at) }),
  },
  ignored: { ContentHash: text, Namespace: text },
})

/** The settings that `api.HealthCheckDefinition` has. */
const API_SETTINGS = new Set([
  ...['HTTP', 'Header', 'Method', 'Body', 'TLSServerName', 'TLSSkipVerify', 'TCP', 'TCPUseTLS', 'UDP', 'GRPC'],
  ...['GRPCUseTLS', 'OSService', 'Interval', 'Timeout', 'DeregisterCriticalServiceAfter'],
])

const otherSettings = Object.entries<Decode<unknown>>(
  decodingOf(healthCheckDefinition.fields, { overrides: { OutputMaxSize: uint } }).decoders,
).filter(([name]) => !API_SETTINGS.has(name))

const apiDefinition = decoderOf(
  plainStruct(healthCheckDefinition.name, {
    ...healthCheckDefinition.fields,
    IntervalDuration: nanos,
    TimeoutDuration: nanos,
    DeregisterCriticalServiceAfterDuration: nanos,
  }),
  {
    type: 'api.HealthCheckDefinition',
    customUnmarshaler: true,
    ignoreUnknown: true,
    overrides: Object.fromEntries(otherSettings.map(([name, decode]) => [name, ifValid(decode)])),
  },
)

const definition: Decode<HealthCheckDefinition> = (value, at) => {
  const decoded = apiDefinition(value, at)
  if (decoded === undefined) return undefined
  const { IntervalDuration, TimeoutDuration, DeregisterCriticalServiceAfterDuration, ...rest } = decoded
  return {
    ...NO_DEFINITION,
    ...rest,
    Interval: rest.Interval || IntervalDuration,
    Timeout: rest.Timeout || TimeoutDuration,
    DeregisterCriticalServiceAfter: rest.DeregisterCriticalServiceAfter || DeregisterCriticalServiceAfterDuration,
  }
}

export const txnCheck: Decode<HealthCheck> = decoderOf(healthCheck, {
  type: 'api.HealthCheck',
  overrides: { CheckID: text, Definition: definition },
  ignored: { Namespace: text },
})

/** @param datacenter the default for a node without one */
export function nodeOf(decoded: Node | undefined, datacenter: string): Node {
  return { ...(decoded ?? zeroOf(node)), Datacenter: decoded?.Datacenter || datacenter, CreateIndex: 0 }
}

export function serviceOf(decoded: NodeService = NO_SERVICE): NodeService {
  // A proxy cannot be native, but Consul does not read the field here.
  const Connect = decoded.Kind === 'connect-proxy' ? { ...decoded.Connect, Native: false } : decoded.Connect
  return { ...decoded, Connect, Weights: decoded.Weights ?? zeroOf(weights), CreateIndex: 0 }
}

export function checkOf(decoded: HealthCheck = NO_CHECK): HealthCheck {
  return { ...decoded, CreateIndex: 0 }
}
