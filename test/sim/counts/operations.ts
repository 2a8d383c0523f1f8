/**
 * The operations whose work is counted, in the simulation (simulate.ts) and in real processes (bench/counts).
 *
 * `idle` is one second without requests. `get`, `put`, `registration`, `transaction` and `health` are one request to a
 * follower; values have 100 bytes, and the transaction sets 50 keys. `watch` is a blocking query on a follower, and the
 * put that ends it. `client-put`, `dns` and `client-get` go through the client agent.
 */
import assert from 'node:assert/strict'

export interface HttpResult {
  index: string
  body: string
}

/** An agent, as an application with the token of `APPLICATION_RULES` sees it. */
export interface Target {
  /** Uses a persistent connection. Rejects unless the status is 200. */
  http(method: 'GET' | 'PUT', path: string, body?: string): Promise<HttpResult>
  /** @returns the number of A records */
  lookUp(name: string): Promise<number>
}

export interface Targets {
  follower: Target
  client: Target
}

export interface Operation {
  /** How often the simulation runs it. */
  repeats: number
  /** @param serial rises by one with each run */
  run(serial: number): Promise<unknown>
}

export const APPLICATION_RULES = ['key', 'service', 'node']
  .map((resource) => `${resource}_prefix "" { policy = "write" }`)
  .join('\n')

const INSTANCES = 3
const KEYS = 10
const TRANSACTION_KEYS = 50

const textOf = (serial: number, bytes = 100) => String(serial).padStart(bytes, 'x')

function register(at: Target, service: string, node: number, serial: number): Promise<HttpResult> {
  const registration = {
    Node: `${service}-${node}`,
    Address: `10.0.0.${node + 1}`,
    Service: { Service: service, Tags: ['v1', 'eu'], Port: 8000, Meta: { version: textOf(serial, 6) } },
    Check: { CheckID: 'alive', Name: 'alive', Status: 'passing', ServiceID: service, Output: textOf(serial, 20) },
  }
  return at.http('PUT', '/v1/catalog/register', JSON.stringify(registration))
}

async function put(at: Target, key: string, value: string): Promise<void> {
  assert.equal((await at.http('PUT', `/v1/kv/${key}`, value)).body.trim(), 'true')
}

function transact(at: Target, serial: number): Promise<HttpResult> {
  const Value = btoa(textOf(serial))
  const sets = Array.from({ length: TRANSACTION_KEYS }, (_, i) => ({ KV: { Verb: 'set', Key: `txn/${i}`, Value } }))
  return at.http('PUT', '/v1/txn', JSON.stringify(sets))
}

/** Stores what the operations read. @returns them by name */
export async function prepareOperations({ follower, client }: Targets): Promise<Record<string, Operation>> {
  for (let node = 0; node < INSTANCES; node++) await register(follower, 'web', node, 0)
  for (let key = 0; key < KEYS; key++) await put(follower, `get/${key}`, textOf(key))
  await put(follower, 'watched', '')
  let watchedIndex = (await follower.http('GET', '/v1/kv/watched')).index

  async function watch(serial: number): Promise<void> {
    const changed = follower.http('GET', `/v1/kv/watched?raw&index=${watchedIndex}`)
    await put(follower, 'watched', textOf(serial))
    const { body, index } = await changed
    assert.equal(body, textOf(serial))
    watchedIndex = index
  }
  const queryHealth = async () => assert.match((await follower.http('GET', '/v1/health/service/web')).body, /web-2/)
  const lookUp = async () => assert.equal(await client.lookUp('web.service.consul'), INSTANCES)

  return {
    get: { repeats: 50, run: (serial) => follower.http('GET', `/v1/kv/get/${serial % KEYS}`) },
    put: { repeats: 50, run: (serial) => put(follower, `put/${serial % KEYS}`, textOf(serial)) },
    'client-put': { repeats: 50, run: (serial) => put(client, `put/${serial % KEYS}`, textOf(serial)) },
    registration: { repeats: 30, run: (serial) => register(follower, 'api', serial % KEYS, serial) },
    transaction: { repeats: 10, run: (serial) => transact(follower, serial) },
    health: { repeats: 30, run: queryHealth },
    watch: { repeats: 30, run: watch },
    dns: { repeats: 50, run: lookUp },
    'client-get': { repeats: 50, run: (serial) => client.http('GET', `/v1/kv/get/${serial % KEYS}`) },
  }
}
