/**
 * Bodies of the catalog's and the sessions' writes: from JSON to the arguments of their methods, with the defaults that
 * Consul's HTTP layer fills in. Definitions of services and checks on the agent are in definitions.ts.
 */

import { NANOS_PER_SECOND } from '../../../base/units.ts'
import type { DeregisterRequest, RegisterRequest } from '../../../model/catalog.ts'
import { healthCheckDefinition, healthCheck as healthCheckStruct, SERF_HEALTH } from '../../../model/health.ts'
import { locality as localityStruct } from '../../../model/node.ts'
import type { RaftIndex } from '../../../model/query.ts'
import { nodeService as nodeServiceStruct, serviceConnect } from '../../../model/service.ts'
import type { Session } from '../../../model/session.ts'
import {
  bool,
  type Decode,
  duration,
  list,
  sparse,
  struct,
  text,
  textMap,
  textOf,
  texts,
  uint,
  uint64,
  untyped,
} from '../../../wire/json/decode.ts'
import { decoderOf } from '../../../wire/json/decode-fields.ts'
import { HttpError } from '../framework/errors.ts'
import type { Exchange } from '../framework/exchange.ts'
import { readJson } from './json-body.ts'
import { proxy } from './proxy-bodies.ts'

/** Of services, in whichever request. */
export const LATER_SERVICE_FIELDS = { Ports: '1.22' }

/** Reads the body. Throws `HttpError` (400, and 413 when it was too long). */
export function decodeBody<T>(exchange: Exchange, decode: Decode<T>): Promise<T | undefined> {
  return readJson(exchange, decode, (why) => new HttpError(400, `Request decode failed: ${why}`))
}

/** Where namespaces would be a field, Consul says whose they are. */
async function decodeNamespaced<T>(exchange: Exchange, decode: Decode<T>): Promise<T | undefined> {
  try {
    return await decodeBody(exchange, decode)
  } catch (error) {
    if (!(error instanceof HttpError) || !error.message.endsWith('json: unknown field "Namespace"')) throw error
    throw new HttpError(400, `${error.message} - Namespaces are a Consul Enterprise feature`)
  }
}

const RAFT_INDEX = { CreateIndex: uint64, ModifyIndex: uint64 }

const locality = decoderOf(localityStruct)

const nodeService = decoderOf(nodeServiceStruct, {
  later: LATER_SERVICE_FIELDS,
  overrides: {
    Proxy: proxy,
    // The catalog only checks whether a sidecar definition is present.
    Connect: decoderOf(serviceConnect, {
      own: true,
      ignoreUnknown: true,
      snakeCase: ['SidecarService'],
      overrides: { SidecarService: untyped },
    }),
  },
})

const healthCheck = decoderOf(healthCheckStruct, {
  overrides: {
    Definition: decoderOf(healthCheckDefinition, {
      own: true,
      ignoreUnknown: true,
      overrides: { OutputMaxSize: uint },
    }),
  },
})

const registerRequest = struct<RegisterRequest & RaftIndex>(
  {
    Datacenter: text,
    ID: textOf('types.NodeID'),
    Node: text,
    Address: text,
    TaggedAddresses: textMap,
    NodeMeta: textMap,
    Service: nodeService,
    Check: healthCheck,
    Checks: list(healthCheck, 'structs.HealthChecks'),
    SkipNodeUpdate: bool,
    Locality: sparse(locality),
    PeerName: sparse(text),
    Token: text,
    ...RAFT_INDEX,
  },
  { type: 'structs.RegisterRequest' },
)

export async function decodeRegister(exchange: Exchange): Promise<RegisterRequest> {
  return {
    ID: '',
    Node: '',
    Address: '',
    TaggedAddresses: null,
    NodeMeta: null,
    Service: null,
    Check: null,
    Checks: null,
    SkipNodeUpdate: false,
    ...(await decodeNamespaced(exchange, registerRequest)),
  }
}

const deregisterRequest = struct<DeregisterRequest & { Address: string }>(
  // The address means nothing any more, but is still allowed.
  {
    ...{ Datacenter: text, Node: text, ServiceID: text, CheckID: textOf('types.CheckID'), Token: text, Address: text },
    PeerName: sparse(text),
  },
  { type: 'structs.DeregisterRequest', own: true },
)

export async function decodeDeregister(exchange: Exchange): Promise<DeregisterRequest> {
  const { Address: _, ...given } = (await decodeNamespaced(exchange, deregisterRequest)) ?? {}
  return { Node: '', ServiceID: '', CheckID: '', ...given }
}

const LOCK_DELAY_DEFAULT = 15 * NANOS_PER_SECOND
/** Below this a lock delay was surely meant in seconds (agent/structs/structs.go, lockDelayMinThreshold). */
const LOCK_DELAY_NANOS_MIN = 1000

const serviceCheck = struct<{ ID: string; Namespace: string }>(
  { ID: text, Namespace: text },
  { type: 'structs.ServiceCheck', ignoreUnknown: true },
)

const checkId = textOf('types.CheckID')

const session = struct<Session>(
  {
    ID: text,
    Name: text,
    Node: text,
    // What is neither text nor number is no delay at all.
    LockDelay: (value, at) => duration(value, at) ?? (value === null ? undefined : 0),
    Behavior: textOf('structs.SessionBehavior'),
    TTL: text,
    NodeChecks: texts,
    ServiceChecks: list<{ ID: string; Namespace: string }>(
      (value, at) => ({ ID: '', Namespace: '', ...serviceCheck(value, at) }),
      '[]structs.ServiceCheck',
    ),
    Checks: list<string>((item, place) => checkId(item, place) ?? '', '[]types.CheckID'),
    ...RAFT_INDEX,
  },
  { type: 'structs.Session', own: true, ignoreUnknown: true },
)

/** The session to create: on this node, tied to its serfHealth, unless the body says otherwise. */
export async function decodeSession(exchange: Exchange): Promise<Session> {
  const { request, backend } = exchange
  const empty = request.body.byteLength === 0
  const given = empty ? {} : ((await decodeNamespaced(exchange, session)) ?? {})
  const made: Session = {
    ID: '',
    Name: '',
    Node: backend.self.nodeName,
    LockDelay: LOCK_DELAY_DEFAULT,
    Behavior: 'release',
    TTL: '',
    NodeChecks: [SERF_HEALTH],
    ServiceChecks: null,
    Checks: [SERF_HEALTH],
    CreateIndex: 0,
    ModifyIndex: 0,
    ...given,
  }
  if (given.LockDelay !== undefined && given.LockDelay < LOCK_DELAY_NANOS_MIN) made.LockDelay *= NANOS_PER_SECOND
  // Two fields say the same, one of them the old one: an empty old one empties the new, a default old one yields.
  if (made.Checks === null || made.Checks.length === 0) made.NodeChecks = []
  else if (made.Checks.length === 1 && made.Checks[0] === SERF_HEALTH) made.Checks = null
  else if (made.NodeChecks === null || made.NodeChecks.length === 0) made.Checks = null
  return made
}
