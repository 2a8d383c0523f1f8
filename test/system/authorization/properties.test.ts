/**
 * Two invariants of access control, checked with seeded random tokens and requests over every HTTP operation and RPC
 * method. docs/reference/acl.md states both, with their exceptions.
 *
 * PROCONSUL_AUTHZ_SEED is the first seed and PROCONSUL_AUTHZ_SEEDS their number; each seed is one world and one token.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom, shuffle } from '../../../src/base/random.ts'
import { methods } from '../../../src/core/methods/index.ts'
import { ConsulError } from '../../../src/model/errors.ts'
import type { Args, Method } from '../../../src/model/rpc.ts'
import { operationsOf } from '../../../src/serve/http/framework/endpoint.ts'
import { ROUTES } from '../../../src/serve/http/routes.ts'
import { FIXED_UUID_SUFFIX, Inputs } from '../../e2e/authorization/inputs.ts'
import { TOKEN, World } from './fixture.ts'
import { HTTP_REQUESTS } from './http-requests.ts'
import { changesOf, isAuthorized, json, rowsOf } from './rows.ts'
import { RPC_REQUESTS } from './rpc-requests.ts'

const FIRST_SEED = Number(process.env.PROCONSUL_AUTHZ_SEED ?? 1)
const SEEDS = Array.from({ length: Number(process.env.PROCONSUL_AUTHZ_SEEDS ?? 6) }, (_, n) => FIRST_SEED + n)

const HTTP_OPERATIONS = ROUTES.flatMap(operationsOf).map(
  ({ method, pattern, subpath }) => `${method} ${pattern}${subpath}`,
)
const OPERATIONS = [...HTTP_OPERATIONS, ...Object.keys(methods)]

/** These get more requests than the rest. */
const ROW_WRITES = OPERATIONS.filter((operation) =>
  /^PUT .*(\/register|catalog\/renew\/|txn|config|exact)$|^(Catalog\.Register|Coordinate\.Update|Internal\.EventFire|Agentless\.(Register\w+|Deregister)|(Txn|Intention|ConfigEntry|Session|PreparedQuery)\.Apply)$/.test(
    operation,
  ),
)
const ROW_READS = OPERATIONS.filter((operation) =>
  /^GET \/v1\/(catalog|health|config|connect\/int|internal\/ui\/(node|serv)|agent\/(serv|checks|health)|query)|^(Catalog\.(List|Node|Serv)|Health|Txn\.Read)/.test(
    operation,
  ),
)
/** Their effects reach other responses in the background. */
const ASYNCHRONOUS = /^PUT \/v1\/(agent|coordinate|event)\/|^(Coordinate\.Update|Internal\.EventFire)$/
/** Their bodies hold an agent's own keys, ports or clock, and no row that ACLs hide. */
const AGENT_SPECIFIC = /\/ca\/(roots|leaf)|^ConnectCA\.Roots$|^Status\.RaftStats$/

interface Exchange {
  request: string
  status: string
  body: string
}

/** The same seed gives the same request in every world, apart from generated IDs. */
async function send(world: World, operation: string, seed: number): Promise<Exchange> {
  const inputs = new Inputs(seededRandom(seed), world.ids)
  const token = isAnonymous(seed) ? '' : TOKEN
  if (operation in HTTP_REQUESTS) return sendHttp(world, operation, inputs, token)
  const args = { ...RPC_REQUESTS[operation as Method](inputs), Token: token } as Args<Method>
  const request = `${operation} ${json(args)}`
  try {
    return { request, status: 'ok', body: json(await world.agent.call(operation as Method, args)) }
  } catch (error) {
    // A type error would come from a generator's incomplete arguments, and hide the method's behavior.
    if (error instanceof TypeError) throw new Error(request, { cause: error })
    return { request, status: error instanceof ConsulError ? error.code : 'error', body: String(error) }
  }
}

const isAnonymous = (seed: number) => seed % 10 === 0

async function sendHttp(world: World, operation: string, inputs: Inputs, token: string): Promise<Exchange> {
  const [method, pattern] = operation.split(' ') as [string, string]
  const { rest = '', query = {}, body: given } = HTTP_REQUESTS[operation]!(inputs)
  const params = String(new URLSearchParams(Object.entries(query).filter(([, value]) => value !== '')))
  const path = pattern.replace(/\/\/.*/, '/') + rest + (params && `?${params}`)
  const body = method === 'GET' || given === undefined ? null : JSON.stringify(given)
  const response = await fetch(world.agent.http + path, { method, body, headers: { 'X-Consul-Token': token } })
  const filtered = response.headers.has('X-Consul-Results-Filtered-By-ACLs')
  const isStream = response.headers.get('Content-Type')?.startsWith('text/event-stream')
  return {
    request: `${method} ${path} ${body} token=${token}`,
    status: `${response.status}${filtered ? ' filtered' : ''}`,
    body: await (isStream ? firstEvent(response) : response.text()),
  }
}

async function firstEvent(response: Response): Promise<string> {
  let text = ''
  for await (const chunk of response.body!.pipeThrough(new TextDecoderStream())) {
    text += chunk
    const data = /^data: (.*)\n/m.exec(text)?.[1]
    if (data !== undefined) return data
  }
  return text
}

/** Every operation once, and the favored ones several times, each with the seed of its request. */
function plan(seed: number, favored: readonly string[], times: number): [operation: string, seed: number][] {
  const random = seededRandom(seed)
  const operations = [...OPERATIONS, ...favored.flatMap((operation) => Array<string>(times).fill(operation))]
  return shuffle(operations, random).map((operation) => [operation, random.int(2 ** 31)])
}

const UUID = /[\da-f]{8}(-[\da-f]{4}){3}-[\da-f]{12}/gi
const VOLATILE_FIELD =
  /Index$|^(index|LastContact|LTime|Hash|ContentHash|RecordedSince|Through|Checked|Bytes)$|(Time|At|Since)$/

/** Without indexes, times, ephemeral ports and generated IDs; lists sorted, since such IDs order some of them. */
function comparable({ status, body }: Exchange, operation: string): unknown {
  if (AGENT_SPECIFIC.test(operation)) return { status }
  const text = body
    .replace(UUID, (id) => (id.toLowerCase().endsWith(FIXED_UUID_SUFFIX) ? id : 'generated'))
    .replace(/"proconsul_data": ?"\w+"/g, '"proconsul_data":"generated"')
    .replace(/\b\d{5}\b/g, '0')
    .replace(/reset index: \d+/, '')
    .replace(/oldest point is index \d+, [\d:.TZ-]+/, '')
  if (!/^[[{]/.test(text)) return { status, body: text }
  const stable = (name: string, value: unknown): unknown => {
    // A position in the history is an index too.
    if (VOLATILE_FIELD.test(name) || (/^(ID|After|Before)$/.test(name) && /^[\d.]+$/.test(String(value))))
      return undefined
    // This verdict counts hidden instances by design (docs/reference/drains.md).
    if (name === 'LastHealthy') return undefined
    if (operation.startsWith('History.') && /^(Page|Status)$/.test(name) && String(value).startsWith('{'))
      return JSON.parse(value as string, stable)
    return Array.isArray(value) ? value.toSorted((a, b) => json(a).localeCompare(json(b))) : value
  }
  return { status, body: JSON.parse(text, stable) }
}

test('every HTTP operation and RPC method has a request generator', () => {
  assert.deepEqual(Object.keys(HTTP_REQUESTS).sort(), HTTP_OPERATIONS.toSorted())
  assert.deepEqual(Object.keys(RPC_REQUESTS).sort(), Object.keys(methods).sort())
})

test('integrity: a request changes only rows that its token may write, before and after', async (t) => {
  const changedKinds = new Set<string>()
  for (const seed of SEEDS) {
    await t.test(`seed ${seed}`, async (t) => {
      const world = await World.start(seed, 'alpha')
      t.after(() => world.agent.stop())
      let before = await rowsOf(world, world.rules)
      for (const [operation, requestSeed] of plan(seed, ROW_WRITES, 20)) {
        const { request, status } = await send(world, operation, requestSeed)
        const after = await rowsOf(world, world.rules)
        const changes = changesOf(before, after)
        // Background changes stem from the token's earlier requests, so they are not attributed to an anonymous
        // request.
        const anonymous = changes.filter(
          ({ key }) => isAnonymous(requestSeed) && !/^(catalog local|coordinate|event)/.test(key),
        )
        const unauthorized = [...anonymous, ...changes.filter((change) => !isAuthorized(change, changes))]
        assert.deepEqual(unauthorized, [], `${request}\n${status}\n${json(unauthorized)}\n${world.rules}`)
        for (const { key } of changes) changedKinds.add(key.split(' ')[0]!)
        before = after
      }
    })
  }
  const kinds = ['agent', 'catalog', 'coordinate', 'entry', 'event', 'intention', 'key', 'node', 'query', 'session']
  if (SEEDS.length >= 6) assert.deepEqual([...changedKinds].sort(), kinds, 'authorized writes of every kind succeeded')
})

test('confidentiality: states that differ only in unreadable content give the same responses', async (t) => {
  for (const seed of SEEDS) {
    await t.test(`seed ${seed}`, async (t) => {
      const one = await World.start(seed, 'alpha')
      t.after(() => one.agent.stop())
      await one.silenceAgent()
      const other = await World.start(seed, 'beta')
      t.after(() => other.agent.stop())
      await other.silenceAgent()
      // Reads come first, while no row has been deleted; then everything, with background effects at the end.
      const reads = plan(seed, ROW_READS, 8).filter(([operation]) => ROW_READS.includes(operation))
      const all = plan(seed + 1, [...ROW_READS, ...ROW_WRITES], 2)
      const isLate = ([operation]: [string, number]) => ASYNCHRONOUS.test(operation)
      for (const [operation, requestSeed] of [
        ...reads,
        ...all.filter((each) => !isLate(each)),
        ...all.filter(isLate),
      ]) {
        const [a, b] = await Promise.all([send(one, operation, requestSeed), send(other, operation, requestSeed)])
        const [first, second] = [comparable(a, operation), comparable(b, operation)]
        assert.deepEqual(first, second, `${a.request}\n${json(first)}\n${json(second)}\n${one.rules}`)
      }
    })
  }
})
