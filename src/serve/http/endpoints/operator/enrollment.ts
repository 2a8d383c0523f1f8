/** `/v1/operator/enrollment`: join tokens, enrolled nodes and rotations. Consul does not have it. */
import { NANOS_PER_MS } from '../../../../base/text/units.ts'
import type { HttpResponse } from '../../../../host/host.ts'
import type { NodeRole, RotationKind } from '../../../../model/cluster/enrollment.ts'
import { bool, duration, struct, text, uint32 } from '../../../../wire/json/decode.ts'
import { readJson } from '../../decode/json-body.ts'
import { SMALL_BODY } from '../../framework/body-limits.ts'
import { type Endpoint, viaRpc } from '../../framework/endpoint.ts'
import { badRequest, HttpError } from '../../framework/errors.ts'
import { type Exchange, jsonCompact } from '../../framework/exchange.ts'
import { datacenter, token } from '../../framework/options.ts'
import { get, put } from '../common.ts'

const TTL_MS = 3_600_000

const tokenRequest = struct<{ Role: string; Node: string; TTL: number; UsesMax: number }>(
  { Role: text, Node: text, TTL: duration, UsesMax: uint32 },
  { type: 'JoinTokenRequest' },
)
const rotationRequest = struct<{ Kind: string; After: number; Force: boolean }>(
  { Kind: text, After: uint32, Force: bool },
  { type: 'RotationRequest' },
)

const decodeFailed = (reason: string) => badRequest(`Request decode failed: ${reason}`)
const target = (exchange: Exchange) => ({ Datacenter: datacenter(exchange), Token: token(exchange) })
const json = (exchange: Exchange, value: unknown) => jsonCompact(exchange, JSON.stringify(value))

async function createToken(exchange: Exchange): Promise<HttpResponse> {
  const { Role = 'client', Node = '', TTL, UsesMax = 1 } = (await readJson(exchange, tokenRequest, decodeFailed)) ?? {}
  const TTLMillis = TTL === undefined ? TTL_MS : Math.ceil(TTL / NANOS_PER_MS)
  const request = { ...target(exchange), Role: Role as NodeRole, Node, TTLMillis, UsesMax }
  return json(exchange, await exchange.call('Operator.JoinTokenCreate', request))
}

async function listTokens(exchange: Exchange): Promise<HttpResponse> {
  return json(exchange, (await exchange.call('Operator.JoinTokenList', target(exchange))).Tokens)
}

async function revokeToken(exchange: Exchange): Promise<HttpResponse> {
  const { Found } = await exchange.call('Operator.JoinTokenRevoke', { ...target(exchange), Name: exchange.rest })
  if (!Found) throw new HttpError(404, 'No join token has that ID')
  return json(exchange, true)
}

async function listNodes(exchange: Exchange): Promise<HttpResponse> {
  return json(exchange, await exchange.call('Operator.EnrolledNodes', target(exchange)))
}

async function removeNode(exchange: Exchange): Promise<HttpResponse> {
  const removed = await exchange.call('Operator.RemoveNode', { ...target(exchange), Name: exchange.rest })
  if (removed.Role === '') throw new HttpError(404, 'No node of that name has enrolled')
  return json(exchange, removed)
}

async function rotate(exchange: Exchange): Promise<HttpResponse> {
  const { Kind = '', After = 0, Force = false } = (await readJson(exchange, rotationRequest, decodeFailed)) ?? {}
  const request = { ...target(exchange), Kind: Kind as RotationKind, After, Force }
  return json(exchange, await exchange.call('Operator.Rotate', request))
}

export const ENROLLMENT_ENDPOINTS: readonly Endpoint[] = [
  put('/v1/operator/enrollment/token', createToken, SMALL_BODY, {
    summary: 'Create a join token (a Proconsul extension)',
    permission: viaRpc('Operator.JoinTokenCreate'),
    parameters: ['dc'],
    body: 'JoinTokenRequest',
    response: 'CreatedJoinToken',
  }),
  get('/v1/operator/enrollment/tokens', listTokens, {
    summary: 'List the join tokens, without their secrets (a Proconsul extension)',
    permission: viaRpc('Operator.JoinTokenList'),
    parameters: ['dc'],
    response: 'JoinToken[]',
  }),
  {
    path: '/v1/operator/enrollment/token/{id}',
    handler: revokeToken,
    methods: {
      DELETE: {
        summary: 'Revoke a join token (a Proconsul extension)',
        permission: viaRpc('Operator.JoinTokenRevoke'),
        parameters: ['dc'],
        response: 'Boolean',
        statuses: { 404: { description: 'There is no such token', response: 'text' } },
      },
    },
  },
  get('/v1/operator/enrollment/nodes', listNodes, {
    summary: 'List the enrolled nodes (a Proconsul extension)',
    permission: viaRpc('Operator.EnrolledNodes'),
    parameters: ['dc'],
    response: 'EnrollmentStatus',
  }),
  {
    path: '/v1/operator/enrollment/node/{node}',
    handler: removeNode,
    methods: {
      DELETE: {
        summary: "Revoke an enrolled node's credential and ACL tokens (a Proconsul extension)",
        permission: viaRpc('Operator.RemoveNode'),
        parameters: ['dc'],
        response: 'RemovedNode',
        statuses: { 404: { description: 'No node of that name has enrolled', response: 'text' } },
      },
    },
  },
  put('/v1/operator/enrollment/rotate', rotate, SMALL_BODY, {
    summary: 'Take a rotation of the CA or the gossip key one step further (a Proconsul extension)',
    permission: viaRpc('Operator.Rotate'),
    parameters: ['dc'],
    body: 'RotationRequest',
    response: 'RotationProgress',
  }),
]
