/** What a busy agent does with the requests that it answers itself, and with revocations whose client has left. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate as tick } from 'node:timers/promises'
import { IGNORE_LIMITS } from '../../../base/limits/limits.ts'
import { NO_METRICS } from '../../../base/metrics/metrics.ts'
import type { Authorizer } from '../../../core/acl/authorizer.ts'
import type { HttpRequest } from '../../../host/host.ts'
import { NODE_LOOP, withScheduler } from '../../../host/scheduler.ts'
import { ANONYMOUS_TOKEN_ID, DOWN_ACCESSOR } from '../../../model/acl/acl.ts'
import { ConsulError } from '../../../model/errors.ts'
import type { CallContext, Method } from '../../../model/rpc.ts'
import { ROUTES } from '../routes.ts'
import { Exchange, type HttpContext } from './exchange.ts'
import { LocalRequests } from './local-requests.ts'
import { NO_PARAMS } from './params.ts'
import { withReservation } from './reserved-writes.ts'

function authorize(token: string): Authorizer {
  if (token === 'invented') throw new ConsulError('acl-not-found')
  if (token === 'unreachable') throw new ConsulError('no-servers')
  const accessor = { '': ANONYMOUS_TOKEN_ID, down: DOWN_ACCESSOR }[token] ?? token
  return { allowed: (resource) => token === 'writer' || resource === 'key', all: false, accessor }
}

function setup() {
  const contexts: CallContext[] = []
  const call = async (_method: Method, _args: object, context: CallContext) => void contexts.push(context)
  const writeOrder = { reserve: () => ({ release() {} }) }
  const backend = {
    self: { datacenter: 'dc1' },
    ...withScheduler({ ...NODE_LOOP }),
    registry: NO_METRICS,
    authorize,
    call,
    writeOrder,
  }
  function send(method: string, token: string, tenant?: string, path = '') {
    const listeners: (() => void)[] = []
    const request = { method, remote: {}, header: () => token, onAbort: (run: () => void) => listeners.push(run) }
    const context = { backend } as unknown as HttpContext
    const activity = { method, identity: { tenant } }
    const exchange = new Exchange(context, request as unknown as HttpRequest, path, NO_PARAMS, '', activity)
    return { exchange, hangUp: () => listeners.map((run) => run()) }
  }
  return { local: new LocalRequests(backend, IGNORE_LIMITS), send, contexts }
}

const routeOf = (pattern: string) => ROUTES.find((route) => route.pattern === pattern)!

test("a valid token's local request overtakes a backlog of unverified ones", async () => {
  const { local, send } = setup()
  const { exchange } = send('GET', '')
  assert.equal(local.mustWait(exchange, routeOf('/v1/agent/services')), false)
  const served: string[] = []
  const tokens = ['', '', '', '', 'valid']
  const all = tokens.map((token) => local.wait(send('GET', token, token).exchange).then(() => served.push(token)))
  assert.equal(local.mustWait(exchange, routeOf('/v1/agent/services')), true)
  assert.equal(local.mustWait(exchange, routeOf('/v1/catalog/nodes')), false)
  await Promise.all(all)
  assert.equal(served.indexOf('valid'), 1)
})

test('a waiting local request outlasts its client only if it is a write whose token may register', async () => {
  const { local, send } = setup()
  const outcomes = ['GET writer', 'PUT writer', 'PUT one-key', 'PUT invented'].map((each) => {
    const { exchange, hangUp } = send(...(each.split(' ') as [string, string]))
    const waiting = local.wait(exchange)
    hangUp()
    return waiting
  })
  const statuses = (await Promise.allSettled(outcomes)).map(({ status }) => status)
  assert.deepEqual(statuses, ['rejected', 'fulfilled', 'rejected', 'rejected'])
})

test('a revocation outlasts its client, unless its token is known to have no right to it', async () => {
  const { send, contexts } = setup()
  async function outlasts(method: 'Catalog.Deregister' | 'ACL.Logout', Token: string): Promise<boolean> {
    const { exchange, hangUp } = send('PUT', Token)
    await exchange.call(method, { Token } as never)
    hangUp()
    await tick()
    return contexts.pop()!.signal?.aborted !== true
  }
  for (const token of ['writer', 'down', 'unreachable']) assert.ok(await outlasts('Catalog.Deregister', token), token)
  for (const token of ['', 'invented', 'one-key']) assert.ok(!(await outlasts('Catalog.Deregister', token)), token)
  assert.deepEqual([await outlasts('ACL.Logout', 'one-key'), await outlasts('ACL.Logout', '')], [true, false])
})

test('a large write outlasts its client only if its token may make such a write', async () => {
  const { send } = setup()
  async function outlasts(path: string, token: string): Promise<boolean> {
    const { exchange, hangUp } = send('PUT', token, undefined, path)
    await withReservation(exchange, routeOf(path), () => ({ status: 200, headers: [] }))
    hangUp()
    await tick()
    return exchange.reserved!.context.signal?.aborted !== true
  }
  for (const path of ['/v1/catalog/register', '/v1/agent/service/register'])
    assert.deepEqual([await outlasts(path, 'writer'), await outlasts(path, 'one-key')], [true, false], path)
})
