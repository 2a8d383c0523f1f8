/**
 * Decodes the JSON bodies of catalog and session writes into RPC arguments, with the defaults that Consul's HTTP layer
 * adds. The agent's service and check definitions are in definitions.ts.
 */

import { NANOS_PER_SECOND } from '../../../base/text/units.ts'
import type { DeregisterRequest, RegisterRequest } from '../../../model/catalog/catalog.ts'
import { healthCheckDefinition, healthCheck as healthCheckStruct, SERF_HEALTH } from '../../../model/catalog/health.ts'
import { locality as localityStruct } from '../../../model/catalog/node.ts'
import { nodeService as nodeServiceStruct, serviceConnect } from '../../../model/catalog/service.ts'
import { LOCK_DELAY_DEFAULT, NO_SESSION, type Session } from '../../../model/kv/session.ts'
import type { RaftIndex } from '../../../model/query.ts'
import type { BodyLimits } from '../../../model/request-limits.ts'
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
import type { RpcExchange } from '../framework/exchange.ts'
import { readJson, readNamespaced } from './json-body.ts'
import { proxy } from './proxy-bodies.ts'

const DECODE_FAILED = 'Request decode failed'

/** @throws HttpError 400, or 413 if the body is too large */
export function decodeBody<T>(exchange: RpcExchange, decode: Decode<T>, limits?: BodyLimits): Promise<T | undefined> {
  return readJson(exchange, decode, (reason) => new HttpError(400, `${DECODE_FAILED}: ${reason}`), limits)
}

const RAFT_INDEX = { CreateIndex: uint64, ModifyIndex: uint64 }

const locality = decoderOf(localityStruct)

const nodeService = decoderOf(nodeServiceStruct, {
  overrides: {
    Proxy: proxy,
    // The catalog only checks whether a sidecar definition is present.
    Connect: decoderOf(serviceConnect, {
      customUnmarshaler: true,
      ignoreUnknown: true,
      snakeCase: ['SidecarService'],
      overrides: { SidecarService: untyped },
    }),
  },
})

const healthCheck = decoderOf(healthCheckStruct, {
  overrides: {
    Definition: decoderOf(healthCheckDefinition, {
      customUnmarshaler: true,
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

export async function decodeRegister(exchange: RpcExchange): Promise<RegisterRequest> {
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
    ...(await readNamespaced(exchange, registerRequest, DECODE_FAILED)),
  }
}

/** Null is what `None` or a missing value in jq becomes, so it must differ from an omitted field. */
function emptyIfNull(decode: Decode<string>): Decode<string> {
  return (value, at) => decode(value, at) ?? ''
}

const deregisterRequest = struct<DeregisterRequest & { Address: string }>(
  // `Address` is obsolete but still accepted.
  {
    Datacenter: text,
    Node: text,
    ServiceID: emptyIfNull(text),
    CheckID: emptyIfNull(textOf('types.CheckID')),
    Token: text,
    Address: text,
    PeerName: sparse(text),
  },
  { type: 'structs.DeregisterRequest', customUnmarshaler: true },
)

export async function decodeDeregister(exchange: RpcExchange): Promise<DeregisterRequest> {
  const { Address: _, ...decoded } = (await readNamespaced(exchange, deregisterRequest, DECODE_FAILED)) ?? {}
  // The Go client removes a node by sending both IDs empty. Only one of them is the mark of an unset variable.
  const [only, other] = (['ServiceID', 'CheckID'] as const).filter((field) => decoded[field] !== undefined)
  if (only !== undefined && other === undefined && decoded[only] === '')
    throw new HttpError(400, `${only} is empty. To deregister the node with all its services, omit it`)
  return { Node: '', ServiceID: '', CheckID: '', ...decoded }
}

/** A smaller lock delay is interpreted as seconds (agent/structs/structs.go, lockDelayMinThreshold). */
const LOCK_DELAY_NANOS_MIN = 1000

const serviceCheck = struct<{ ID: string; Namespace: string }>(
  { ID: text, Namespace: text },
  { type: 'structs.ServiceCheck', ignoreUnknown: true },
)

const checkId = textOf('types.CheckID')

const session = struct<Omit<Session, 'Creator'>>(
  {
    ID: text,
    Name: text,
    Node: text,
    // A value that is neither a string nor a number means no delay.
    LockDelay: (value, at) => duration(value, at) ?? (value === null ? undefined : 0),
    Behavior: textOf('structs.SessionBehavior'),
    TTL: text,
    NodeChecks: texts,
    ServiceChecks: list<{ ID: string; Namespace: string }>(
      (value, at) => ({ ID: '', Namespace: '', ...serviceCheck(value, at) }),
      '[]structs.ServiceCheck',
    ),
    Checks: list<string>((item, at) => checkId(item, at) ?? '', '[]types.CheckID'),
    ...RAFT_INDEX,
  },
  { type: 'structs.Session', customUnmarshaler: true, ignoreUnknown: true },
)

/** By default the session is on this node and tied to its serfHealth check. */
export async function decodeSession(exchange: RpcExchange): Promise<Session> {
  const { request, backend } = exchange
  const empty = request.body.byteLength === 0
  const decoded = empty ? {} : ((await readNamespaced(exchange, session, DECODE_FAILED)) ?? {})
  const result: Session = {
    ...NO_SESSION,
    Node: backend.self.nodeName,
    LockDelay: LOCK_DELAY_DEFAULT,
    Behavior: 'release',
    NodeChecks: [SERF_HEALTH],
    Checks: [SERF_HEALTH],
    ...decoded,
  }
  if (decoded.LockDelay !== undefined && decoded.LockDelay < LOCK_DELAY_NANOS_MIN) result.LockDelay *= NANOS_PER_SECOND
  // `Checks` is the legacy form of `NodeChecks`. If empty it clears `NodeChecks`, and if it is the default it is
  // dropped.
  if (result.Checks === null || result.Checks.length === 0) result.NodeChecks = []
  else if (result.Checks.length === 1 && result.Checks[0] === SERF_HEALTH) result.Checks = null
  else if (result.NodeChecks === null || result.NodeChecks.length === 0) result.Checks = null
  return result
}
