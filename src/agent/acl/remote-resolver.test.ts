/** Tests token resolution through servers: caching, TTLs, the down policy and change reports. */

import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { LOOKUPS_MAX } from '../../base/limits/table.ts'
import { silentLog } from '../../base/logging/log.ts'
import { Registry } from '../../base/metrics/metrics.ts'
import { makeCompiler } from '../../core/acl/compile.ts'
import { withScheduler } from '../../host/scheduler.ts'
import type { AclPolicy, AclToken } from '../../model/acl/acl.ts'
import type { AclChanges } from '../../model/acl/methods.ts'
import { ConsulError } from '../../model/errors.ts'
import type { Caller } from '../../model/rpc.ts'
import { timeOf } from '../../model/time.ts'
import type { AclConfig } from '../config/blocks/acl.ts'
import { changeDigest } from './change-protocol.ts'
import { type LocalAcls, RemoteResolver } from './remote-resolver.ts'
import type { ResolvedToken } from './resolved-token.ts'
import { WithheldTokenError } from './withheld-token.ts'

const SECRET = 'a-secret'
const TTL = 10_000

const policy = (ID: string, Rules: string): AclPolicy => ({
  ID,
  Name: ID,
  Description: '',
  Rules,
  Syntax: 0,
  Datacenters: null,
  Hash: null,
  CreateIndex: 1,
  ModifyIndex: 1,
})
const token = (policies: string[]): AclToken => ({
  AccessorID: 'an-accessor',
  SecretID: SECRET,
  Description: '',
  Roles: null,
  ServiceIdentities: null,
  Policies: policies.map((ID) => ({ ID, Name: '' })),
  NodeIdentities: null,
  Type: '',
  Rules: '',
  Local: false,
  AuthMethod: '',
  ExpirationTime: null,
  ExpirationTTL: 0,
  CreateTime: timeOf(0),
  Hash: null,
  CreateIndex: 1,
  ModifyIndex: 1,
})

/** Sets up a resolver with fake servers and a manual clock. */
function setup(acl: Partial<AclConfig> = {}, known?: Partial<LocalAcls>) {
  const servers = {
    token: token(['reader']) as AclToken | undefined,
    policies: [policy('reader', 'key_prefix "" { policy = "read" }'), policy('writer', 'key "k" { policy = "write" }')],
    failure: undefined as Error | undefined,
    datacenter: 'dc1',
  }
  /** The stale response of a lagging follower, if the test sets one. */
  const follower = { token: undefined as AclToken | undefined }
  let report: (changes: AclChanges) => void = () => {}
  const requests: string[] = []
  const hidden: string[] = []
  let now = 1
  const timers = new Set<{ at: number; run: () => void }>()
  const handlers = {
    'ACL.TokenRead': ({ AllowStale }: { AllowStale: boolean }) => {
      if (AllowStale && follower.token !== undefined) return { Token: follower.token, SourceDatacenter: 'dc1' }
      if (servers.token === undefined) throw new ConsulError('acl-not-found')
      return { Token: servers.token, SourceDatacenter: servers.datacenter }
    },
    'ACL.PolicyResolve': ({ PolicyIDs }: { PolicyIDs: string[] }) => {
      const own = servers.token?.Policies?.map(({ ID }) => ID) ?? []
      if (!PolicyIDs.every((id) => own.includes(id))) throw new ConsulError('permission-denied')
      return { Policies: servers.policies.filter(({ ID }) => PolicyIDs.includes(ID)) }
    },
  }
  const call = async (method: keyof typeof handlers, args: never) => {
    requests.push(method)
    if (servers.failure !== undefined) throw servers.failure
    return handlers[method](args)
  }
  const defaults = { downPolicy: 'extend-cache', defaultPolicy: 'deny' } as const
  const settings = { ...defaults, tokenTtl: TTL, policyTtl: TTL, roleTtl: TTL, ...acl }
  const { resolve: find, lookupTurns } = new RemoteResolver({
    acl: settings,
    datacenter: 'dc1',
    sourceDatacenter: 'dc1',
    log: silentLog,
    hide: (secret: string) => hidden.push(secret),
    compile: makeCompiler(settings.defaultPolicy),
    watchChanges(onChanges) {
      report = onChanges
    },
    caller: { call } as unknown as Caller,
    host: withScheduler({
      metrics: new Registry({ prefix: '', host: '', allow: [], block: [], allowByDefault: true }, 0),
      now: () => now,
      soon: (run) => void setImmediate(run),
      date: () => now,
      wake(at: number, run: () => void) {
        const timer = { at, run }
        timers.add(timer)
        return () => timers.delete(timer)
      },
    }),
    ...(known && { local: { policy: () => undefined, role: () => undefined, onChange: () => {}, ...known } }),
  })
  const settle = () => new Promise<void>((done) => setImmediate(done))
  return {
    servers,
    follower,
    report: (...ids: string[]) => report({ Index: 0, Reset: ids.length === 0, Changed: ids.map(changeDigest) }),
    hidden,
    asked: () => requests.splice(0),
    alarms: timers,
    find: async (secret = SECRET): Promise<ResolvedToken> => find(secret),
    resolve: find,
    lookupTurns,
    settle,
    async advance(ms: number) {
      now += ms
      for (const timer of timers) {
        if (timer.at > now) continue
        timers.delete(timer)
        timer.run()
      }
      await settle()
    },
  }
}

const keyAccess = ({ authorizer }: ResolvedToken) => [
  authorizer.allowed('key', 'read', 'k'),
  authorizer.allowed('key', 'write', 'k'),
]
const DOWN = new ConsulError('no-servers')

const largePolicy = (level: string) =>
  policy('reader', `key "k" { policy = "${level}" }${'\nservice "s" { policy = "read" }'.repeat(1000)}`)

suite('remote token resolver, with a large token', () => {
  test('starts over after each change that is reported while it compiles', async () => {
    const { servers, report, find, settle } = setup()
    servers.policies[0] = largePolicy('write')
    let pending = find()
    for (let changes = 1; changes <= 8; changes++) {
      // Lets the RPCs finish, but not the compilation.
      await new Promise((done) => process.nextTick(done))
      servers.policies[0] = largePolicy(changes < 8 ? 'write' : 'deny')
      report('reader')
      pending = find()
      if (changes < 8) await settle()
      assert.equal(await Promise.race([pending, 'pending']), 'pending')
    }
    assert.deepEqual(keyAccess(await pending), [false, false])
  })

  test('starts over if a policy in its own state changes while it compiles', async () => {
    let stored = largePolicy('write')
    const { find } = setup({}, { policy: () => stored })
    setImmediate(() => {
      stored = largePolicy('deny')
    })
    assert.deepEqual(keyAccess(await find()), [false, false])
  })

  test('revokes the old permissions before it compiles the new ones', async () => {
    const { servers, report, find } = setup()
    const before = await find()
    const events: string[] = []
    before.onRevoke(() => events.push('revoked'))
    setImmediate(() => events.push('next tick'))
    servers.policies[0] = largePolicy('deny')
    report('reader')
    assert.deepEqual(keyAccess(await find()), [false, false])
    assert.deepEqual(events, ['revoked', 'next tick'])
  })
})

suite('remote token resolver', () => {
  test('caches a token for its TTL and then resolves it again', async () => {
    const { servers, asked: requests, hidden, find, advance } = setup()
    assert.deepEqual(keyAccess(await find()), [true, false])
    assert.deepEqual(hidden, [SECRET])
    assert.deepEqual(requests(), ['ACL.TokenRead', 'ACL.PolicyResolve'])
    servers.token = { ...token(['writer']), ModifyIndex: 2 }
    await advance(TTL - 1)
    assert.deepEqual(keyAccess(await find()), [true, false])
    assert.deepEqual(requests(), [])
    await advance(1)
    assert.deepEqual(keyAccess(await find()), [true, true])
  })

  test('uses the shortest TTL of the token and its policies', async () => {
    const { servers, find, advance } = setup({ policyTtl: 1_000 })
    await find()
    servers.policies[0] = policy('reader', 'key "k" { policy = "deny" }')
    await advance(1_000)
    assert.deepEqual(keyAccess(await find()), [false, false])
  })

  test('shares one resolution among concurrent requests', async () => {
    const { asked: requests, find } = setup()
    await Promise.all([find(), find(), find()])
    assert.equal(requests().length, 2)
  })

  test('evicts a deleted token, so that extend-cache cannot serve it', async () => {
    const { servers, find, advance } = setup()
    await find()
    servers.token = undefined
    await advance(TTL)
    await assert.rejects(find(), { code: 'acl-not-found' })
    servers.failure = DOWN
    assert.deepEqual(keyAccess(await find()), [false, false])
  })

  test('rejects an expired token within its TTL, even with the servers down', async () => {
    const { servers, find, advance } = setup({ downPolicy: 'async-cache' })
    servers.token = { ...token(['reader']), ExpirationTime: timeOf(1_000) }
    await find()
    servers.failure = DOWN
    await advance(1_000)
    await assert.rejects(find(), { code: 'acl-not-found' })
  })

  for (const { downPolicy, defaultPolicy, known, unknown } of [
    { downPolicy: 'allow', defaultPolicy: 'deny', known: [true, true], unknown: [true, true] },
    { downPolicy: 'deny', defaultPolicy: 'allow', known: [false, false], unknown: [false, false] },
    { downPolicy: 'extend-cache', defaultPolicy: 'deny', known: [true, false], unknown: [false, false] },
    { downPolicy: 'extend-cache', defaultPolicy: 'allow', known: [true, false], unknown: [true, true] },
    { downPolicy: 'async-cache', defaultPolicy: 'deny', known: [true, false], unknown: [false, false] },
  ] as const) {
    test(`without servers: down policy ${downPolicy}, default ${defaultPolicy}`, async () => {
      const { servers, find, advance } = setup({ downPolicy, defaultPolicy })
      await find()
      servers.failure = DOWN
      assert.deepEqual(keyAccess(await find('another')), unknown)
      await advance(TTL)
      assert.deepEqual(keyAccess(await find()), known)
      await advance(TTL)
      assert.deepEqual(keyAccess(await find()), known)
      servers.failure = undefined
      await advance(TTL)
      await find()
      await advance(0)
      assert.deepEqual(keyAccess(await find()), [true, false])
    })
  }

  test('with async-cache, serves the cached token and refreshes it in the background', async () => {
    const { servers, find, advance, settle } = setup({ downPolicy: 'async-cache' })
    await find()
    servers.token = { ...token(['writer']), ModifyIndex: 2 }
    await advance(TTL)
    assert.deepEqual(keyAccess(await find()), [true, false])
    await settle()
    assert.deepEqual(keyAccess(await find()), [true, true])
  })

  test('denies everything to a local token of another datacenter', async () => {
    const { servers, find } = setup({ downPolicy: 'allow' })
    servers.token = { ...token(['reader']), Local: true }
    servers.datacenter = 'dc2'
    assert.deepEqual(keyAccess(await find()), [false, false])
  })

  test('allows everything for a while when the servers have ACLs disabled', async () => {
    const { servers, asked: requests, find, advance } = setup()
    servers.failure = new ConsulError('acl-disabled')
    assert.deepEqual(keyAccess(await find()), [true, true])
    requests()
    assert.deepEqual(keyAccess(await find()), [true, true])
    assert.deepEqual(requests(), [])
    servers.failure = undefined
    await advance(30_000)
    assert.deepEqual(keyAccess(await find()), [true, false])
  })

  test('refreshes a token in the background only while it has subscribers', async () => {
    const { servers, alarms: timers, find, advance } = setup()
    const resolved = await find()
    assert.equal(timers.size, 0)
    let ended = 0
    const unsubscribe = resolved.onRevoke(() => ended++)
    await advance(TTL)
    assert.equal(await find(), resolved)
    servers.token = { ...token(['writer']), ModifyIndex: 2 }
    await advance(TTL)
    assert.equal(ended, 1)
    unsubscribe()
    const next = await find()
    next.onRevoke(() => ended++)
    servers.token = undefined
    await advance(TTL)
    assert.equal(ended, 2)
    assert.equal(timers.size, 0)
  })

  test('applies a change of a locally stored policy without an RPC', async () => {
    let own = policy('reader', 'key_prefix "" { policy = "read" }')
    let change = () => {}
    const localAcls = { policy: () => own, onChange: (run: () => void) => (change = run) }
    const { asked: requests, find } = setup({}, localAcls)
    assert.deepEqual(keyAccess(await find()), [true, false])
    assert.deepEqual(requests(), ['ACL.TokenRead'])
    own = policy('reader', 'key_prefix "" { policy = "write" }')
    change()
    assert.deepEqual(keyAccess(await find()), [true, true])
    assert.deepEqual(requests(), [])
  })
})

suite('ACL change reports', () => {
  for (const downPolicy of ['extend-cache', 'async-cache'] as const) {
    test(`a changed policy applies to the next request, with ${downPolicy}`, async () => {
      const { servers, find, report } = setup({ downPolicy })
      await find()
      servers.policies[0] = policy('reader', '')
      report('reader')
      assert.deepEqual(keyAccess(await find()), [false, false])
    })
  }

  test('changes of other rows cause no RPC', async () => {
    const { asked: requests, find, report } = setup()
    await find()
    requests()
    report('writer', 'another-accessor')
    await find()
    assert.deepEqual(requests(), [])
  })

  test('a lagging follower does not bring a deleted token back', async () => {
    const { servers, follower, find, report } = setup()
    await find()
    follower.token = servers.token
    servers.token = undefined
    report('an-accessor')
    for (let i = 0; i < 2; i++) await assert.rejects(find(), /ACL not found/)
  })

  test('an in-flight resolution is repeated', async () => {
    const { servers, find, report } = setup()
    const pending = find()
    servers.token = undefined
    servers.policies = []
    report('an-accessor')
    await assert.rejects(pending, /ACL not found/)
  })

  test('extend-cache does not revive a deleted token in a later outage', async () => {
    const { servers, find, report, settle } = setup()
    await find()
    servers.token = undefined
    report('an-accessor')
    await settle()
    servers.failure = DOWN
    assert.deepEqual(keyAccess(await find()), [false, false])
  })

  test('a reset expires the cache, and leaves it to the down policy', async () => {
    const { servers, asked: requests, find, report } = setup()
    await find()
    requests()
    report()
    servers.failure = DOWN
    assert.deepEqual(keyAccess(await find()), [true, false])
    assert.deepEqual(requests(), ['ACL.TokenRead'])
  })

  test('a waiting response is notified at the expiration time, before the TTL is over', async () => {
    const { servers, find, advance } = setup()
    servers.token = { ...token(['reader']), ExpirationTime: timeOf(500) }
    let ended = 0
    ;(await find()).onRevoke(() => ended++)
    await advance(499)
    assert.equal(ended, 1)
  })
})

suite('remote token resolver, under a flood', () => {
  test('a lookup that a limit refuses fails, and does not get the down policy', async () => {
    const { servers, find } = setup({ downPolicy: 'allow' })
    for (const code of ['retry-elsewhere', 'retry-later', 'rate-limited'] as const) {
      servers.failure = new ConsulError(code)
      await assert.rejects(find('invented'), { code })
    }
  })

  test('a withheld token does not get the down policy', async () => {
    const { servers, find } = setup({ downPolicy: 'allow' })
    servers.failure = new WithheldTokenError()
    await assert.rejects(find('invented'), { code: 'no-leader' })
  })

  test('bounds the lookups of unknown tokens, and still refreshes a known one', async () => {
    const { find, report } = setup()
    await find()
    report()
    const lookups = Array.from({ length: LOOKUPS_MAX }, (_, n) => find(`unknown-${n}`))
    const [refused, known] = [find('one more'), find()]
    await assert.rejects(refused, /overloaded \(queue token_lookups\)/)
    assert.deepEqual(keyAccess(await known), [true, false])
    await Promise.all(lookups)
    assert.deepEqual(keyAccess(await find('one more')), [true, false])
  })

  test('a failed lookup whose promise was dropped is no unhandled rejection', async (t) => {
    const { servers, resolve, settle } = setup()
    const unhandled: unknown[] = []
    const note = (error: unknown) => void unhandled.push(error)
    process.on('unhandledRejection', note)
    t.after(() => process.off('unhandledRejection', note))
    servers.token = undefined
    void resolve('invented')
    await settle()
    await settle()
    assert.deepEqual(unhandled, [])
  })
})

test('a local token of this datacenter resolves', async () => {
  const { servers, find } = setup()
  servers.token = { ...token(['reader']), Local: true }
  assert.deepEqual(keyAccess(await find()), [true, false])
})

test('during an outage, an extended token is looked up again only after its TTL', async () => {
  const { servers, find, advance, asked } = setup()
  await find()
  servers.failure = DOWN
  await advance(TTL)
  await find()
  asked()
  await advance(TTL - 1)
  assert.deepEqual([keyAccess(await find()), asked()], [[true, false], []])
})

test('only the first request with a new token waits for a turn to look it up', async () => {
  const { find, lookupTurns } = setup()
  assert.notEqual(lookupTurns(SECRET), undefined)
  const pending = find()
  assert.equal(lookupTurns(SECRET), undefined)
  await pending
})

test("the down policy's result ends after the TTL of tokens, so that a blocking query asks again", async () => {
  const { servers, find, advance } = setup()
  servers.failure = DOWN
  let isRevoked = false
  const resolved = await find()
  resolved.onRevoke(() => (isRevoked = true))
  await advance(TTL - 1)
  assert.equal(isRevoked, false)
  await advance(1)
  assert.equal(isRevoked, true)
})
