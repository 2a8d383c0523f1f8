/** The hostile callers of a seed: who they claim to be, what they send, and how they hang up. */
import { type Random, uuid } from '../../../src/base/random.ts'
import type { Millis } from '../../../src/base/text/units.ts'
import { ROUTES } from '../../../src/serve/http/routes.ts'
import type { Request, SlowMachine } from './slow-machine.ts'

/** It may write the key `hostile`, and nothing else. */
export const ONE_KEY = '00000000-0000-4000-8000-00000000bad1'
const SOME_ID = '00000000-0000-4000-8000-000000000bad'

export const TOKENS = {
  none: () => '',
  invented: (random) => uuid(random),
  deleted: () => SOME_ID,
  'one key': () => ONE_KEY,
} satisfies Record<string, (random: Random) => string>

export const HANG_UPS = {
  never: () => undefined,
  'a few': (random) => (random.int(20) === 0 ? 300 + random.int(200) : undefined),
  'at once': () => 1,
  impatient: (random) => 250 + random.int(500),
} satisfies Record<string, (random: Random) => Millis | undefined>

type Shape = Pick<Request, 'method' | 'url' | 'body'>

const get = (url: string): Shape => ({ method: 'GET', url })
const put = (url: string, body: object | string = ''): Shape => ({
  method: 'PUT',
  url,
  body: Buffer.from(typeof body === 'string' ? body : JSON.stringify(body)),
})
const times = <T>(length: number, make: (n: number) => T) => Array.from({ length }, (_, n) => make(n))
const intentions = (count: number) =>
  put('/v1/config', {
    Kind: 'service-intentions',
    Name: 'db',
    Sources: times(count, (n) => ({ Name: `s${n}`, Action: 'deny', Description: 'x'.repeat(500) })),
  })
const check = { Node: 'tasks', CheckID: 'c', Name: 'c', Status: 'passing' }

/** Every operation of the API, with a made-up name and an empty object. */
const EVERY_OPERATION = ROUTES.flatMap(({ endpoint: { path, methods, streaming } }) =>
  streaming
    ? []
    : Object.keys(methods).map((method): Shape => ({ method, url: path.replace(/\{.*\}/, SOME_ID), body: '{}' })),
)

export const REQUESTS = {
  'node lists': [get('/v1/catalog/nodes')],
  'small reads': [get('/v1/catalog/nodes'), get('/v1/kv/hostile'), get('/v1/catalog/services?stale')],
  'large reads': [get('/v1/kv/modest/list/?recurse'), get('/v1/kv/?keys&stale')],
  'consistent reads': [get('/v1/kv/hostile?consistent'), get('/v1/kv/?recurse&consistent')],
  'blocking reads': [
    get('/v1/kv/?recurse&index=1'),
    get('/v1/health/service/web?index=1'),
    get('/v1/kv/hostile?index=1'),
  ],
  lookups: [get('/v1/health/service/web?stale'), get('/v1/health/service/web?cached'), get('/v1/query/web/execute')],
  'unknown names': times(4000, (n) => get(`/v1/health/service/s${n}?stale`)),
  renewals: [put(`/v1/session/renew/${SOME_ID}`), put('/v1/catalog/renew/c?node=tasks')],
  'health changes': [
    put(
      '/v1/txn',
      times(64, () => ({ Check: { Verb: 'set', Check: check } })),
    ),
  ],
  revocations: [
    put(`/v1/session/destroy/${SOME_ID}`),
    put(`/v1/kv/hostile?release=${SOME_ID}`),
    put('/v1/catalog/deregister', { Node: 'tasks' }),
    intentions(1),
  ],
  diagnostics: [get('/v1/status/leader'), get('/v1/status/peers?dc=dc1'), get('/v1/operator/usage')],
  'token reads': [get('/v1/acl/token/self'), get('/v1/acl/token/self?stale')],
  'local requests': [get('/v1/agent/services'), get('/v1/agent/members'), put('/v1/agent/check/pass/modest')],
  logins: [{ ...put('/v1/acl/login', { AuthMethod: 'none', BearerToken: 'x' }), method: 'POST' }],
  'small writes': [put('/v1/kv/hostile', 'a'), put('/v1/kv/hostile', 'b'), put('/v1/kv/hostile?cas=1', 'c')],
  'large writes': ['a', 'b'].map((letter) => put('/v1/kv/hostile', letter.repeat(128 << 10))),
  'medium bodies': [intentions(12)],
  'large bodies': [intentions(150)],
  'every operation': EVERY_OPERATION,
} satisfies Record<string, Shape[]>

export interface Attacker {
  token: keyof typeof TOKENS
  requests: keyof typeof REQUESTS
  hangUp: keyof typeof HANG_UPS
  connections: number
  /** Requests in flight on each connection. */
  streams: number
}

export const pick = <T>(random: Random, choices: readonly T[]) => choices[random.int(choices.length)]!
const pickKey = <T extends object>(random: Random, table: T) => pick(random, Object.keys(table) as (keyof T)[])

export function drawAttacker(random: Random): Attacker {
  const requests = pickKey(random, REQUESTS)
  const isLarge = requests === 'large writes' || requests === 'large bodies'
  const streams = pick(random, isLarge ? [1, 5] : [1, 10, 40])
  return { token: pickKey(random, TOKENS), requests, hangUp: pickKey(random, HANG_UPS), connections: 30, streams }
}

/** Sends a new request whenever one ends. @returns how many have ended with each status */
export async function attack(attacker: Attacker, target: SlowMachine, random: Random, isOver: () => boolean) {
  const statuses: Record<number, number> = {}
  const connections = times(attacker.connections, () => target.connect())
  const streams = times(attacker.streams, () => connections).flat()
  await Promise.all(
    streams.map(async (send) => {
      while (!isOver()) {
        const shape = pick<Shape>(random, REQUESTS[attacker.requests])
        const { status } = await send({
          ...shape,
          token: TOKENS[attacker.token](random),
          hangUpMs: HANG_UPS[attacker.hangUp](random),
        })
        statuses[status] = (statuses[status] ?? 0) + 1
      }
    }),
  )
  return statuses
}
