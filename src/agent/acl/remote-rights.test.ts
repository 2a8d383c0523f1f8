/** What an agent without tokens of its own goes by: what servers told it, for its time, and the down policy after that. */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { silentLog } from '../../base/log.ts'
import { Registry } from '../../base/metrics.ts'
import { makeCompiler } from '../../core/acl/compile.ts'
import type { AclPolicy, AclToken } from '../../model/acl.ts'
import type { AclChanges } from '../../model/acl-methods.ts'
import { ConsulError } from '../../model/errors.ts'
import type { Caller } from '../../model/rpc.ts'
import { timeOf } from '../../model/time.ts'
import type { AclConfig } from '../config/acl.ts'
import { changeDigest } from './change-feed.ts'
import { type KnownHere, remoteRights } from './remote-rights.ts'
import type { Rights } from './rights.ts'

const SECRET = 'a-secret'
const TTL = 10_000

const policy = (ID: string, Rules: string): AclPolicy => ({
  ...{ ID, Name: ID, Description: '', Rules, Syntax: 0, Datacenters: null, Hash: null, CreateIndex: 1, ModifyIndex: 1 },
})
const token = (policies: string[]): AclToken => ({
  ...{ AccessorID: 'an-accessor', SecretID: SECRET, Description: '', Roles: null, ServiceIdentities: null },
  ...{ Policies: policies.map((ID) => ({ ID, Name: '' })), NodeIdentities: null, Type: '', Rules: '', Local: false },
  ...{ AuthMethod: '', ExpirationTime: null, ExpirationTTL: 0, CreateTime: timeOf(0), Hash: null },
  ...{ CreateIndex: 1, ModifyIndex: 1 },
})

/** Servers that the test fills and cuts off, and a clock that it turns. */
function stage(acl: Partial<AclConfig> = {}, known?: Partial<KnownHere>) {
  const servers = {
    token: token(['reader']) as AclToken | undefined,
    policies: [policy('reader', 'key_prefix "" { policy = "read" }'), policy('writer', 'key "k" { policy = "write" }')],
    failure: undefined as Error | undefined,
    datacenter: 'dc1',
  }
  /** What a lagging follower still answers, where the test sets it. */
  const follower = { token: undefined as AclToken | undefined }
  let report: (changes: AclChanges) => void = () => {}
  const asked: string[] = []
  const hidden: string[] = []
  let now = 1
  const alarms = new Set<{ at: number; run: () => void }>()
  const answers = {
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
  const call = async (method: keyof typeof answers, args: never) => {
    asked.push(method)
    if (servers.failure !== undefined) throw servers.failure
    return answers[method](args)
  }
  const defaults = { downPolicy: 'extend-cache', defaultPolicy: 'deny' } as const
  const settings = { ...defaults, tokenTtl: TTL, policyTtl: TTL, roleTtl: TTL, ...acl }
  const find = remoteRights({
    acl: settings,
    ...{ datacenter: 'dc1', askedDatacenter: 'dc1', log: silentLog, hide: (secret: string) => hidden.push(secret) },
    compile: makeCompiler(settings.defaultPolicy),
    watchChanges(onChanges) {
      report = onChanges
    },
    caller: { call } as unknown as Caller,
    host: {
      metrics: new Registry({ prefix: '', host: '', allow: [], block: [], otherwise: true }, 0),
      now: () => now,
      date: () => now,
      wake(at, run) {
        const alarm = { at, run }
        alarms.add(alarm)
        return () => alarms.delete(alarm)
      },
    },
    ...(known && { known: { policy: () => undefined, role: () => undefined, onChange: () => {}, ...known } }),
  })
  const settle = () => new Promise<void>((done) => setImmediate(done))
  return {
    servers,
    follower,
    report: (...ids: string[]) => report({ Index: 0, Reset: ids.length === 0, Changed: ids.map(changeDigest) }),
    hidden,
    asked: () => asked.splice(0),
    alarms,
    find: async (secret = SECRET): Promise<Rights> => find(secret),
    settle,
    async turn(ms: number) {
      now += ms
      for (const alarm of alarms) {
        if (alarm.at > now) continue
        alarms.delete(alarm)
        alarm.run()
      }
      await settle()
    },
  }
}

const may = ({ can }: Rights) => [can.allowed('key', 'read', 'k'), can.allowed('key', 'write', 'k')]
const DOWN = new ConsulError('no-servers')

suite('rights that servers tell', () => {
  test('count for their time, and are asked for anew after it', async () => {
    const { servers, asked, hidden, find, turn } = stage()
    assert.deepEqual(may(await find()), [true, false])
    assert.deepEqual(hidden, [SECRET])
    assert.deepEqual(asked(), ['ACL.TokenRead', 'ACL.PolicyResolve'])
    servers.token = { ...token(['writer']), ModifyIndex: 2 }
    await turn(TTL - 1)
    assert.deepEqual(may(await find()), [true, false])
    assert.deepEqual(asked(), [])
    await turn(1)
    assert.deepEqual(may(await find()), [true, true])
  })

  test('end with the shortest of the times: a policy may count for less than its token', async () => {
    const { servers, find, turn } = stage({ policyTtl: 1_000 })
    await find()
    servers.policies[0] = policy('reader', 'key "k" { policy = "deny" }')
    await turn(1_000)
    assert.deepEqual(may(await find()), [false, false])
  })

  test('are asked for once by all who come at the same time', async () => {
    const { asked, find } = stage()
    await Promise.all([find(), find(), find()])
    assert.equal(asked().length, 2)
  })

  test('go when the token is deleted, though the cache may be extended', async () => {
    const { servers, find, turn } = stage()
    await find()
    servers.token = undefined
    await turn(TTL)
    await assert.rejects(find(), { code: 'acl-not-found' })
    servers.failure = DOWN
    assert.deepEqual(may(await find()), [false, false])
  })

  test('go when the token expires, whatever time is left, and whoever is there to say so', async () => {
    const { servers, find, turn } = stage({ downPolicy: 'async-cache' })
    servers.token = { ...token(['reader']), ExpirationTime: timeOf(1_000) }
    await find()
    servers.failure = DOWN
    await turn(1_000)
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
      const { servers, find, turn } = stage({ downPolicy, defaultPolicy })
      await find()
      servers.failure = DOWN
      assert.deepEqual(may(await find('another')), unknown)
      await turn(TTL)
      assert.deepEqual(may(await find()), known)
      await turn(TTL)
      assert.deepEqual(may(await find()), known)
      servers.failure = undefined
      await turn(TTL)
      await find()
      await turn(0)
      assert.deepEqual(may(await find()), [true, false])
    })
  }

  test('are given at once by async-cache, and asked for meanwhile', async () => {
    const { servers, find, turn, settle } = stage({ downPolicy: 'async-cache' })
    await find()
    servers.token = { ...token(['writer']), ModifyIndex: 2 }
    await turn(TTL)
    assert.deepEqual(may(await find()), [true, false])
    await settle()
    assert.deepEqual(may(await find()), [true, true])
  })

  test('of a local token of another datacenter are those of nobody', async () => {
    const { servers, find } = stage({ downPolicy: 'allow' })
    servers.token = { ...token(['reader']), Local: true }
    servers.datacenter = 'dc2'
    assert.deepEqual(may(await find()), [false, false])
  })

  test('are everybody’s for a while where servers have no access control', async () => {
    const { servers, asked, find, turn } = stage()
    servers.failure = new ConsulError('acl-disabled')
    assert.deepEqual(may(await find()), [true, true])
    asked()
    assert.deepEqual(may(await find()), [true, true])
    assert.deepEqual(asked(), [])
    servers.failure = undefined
    await turn(30_000)
    assert.deepEqual(may(await find()), [true, false])
  })

  test('are watched for whoever waits for their end, and for nobody else', async () => {
    const { servers, alarms, find, turn } = stage()
    const rights = await find()
    assert.equal(alarms.size, 0)
    let ended = 0
    const leave = rights.onEnd(() => ended++)
    await turn(TTL)
    assert.equal(await find(), rights)
    servers.token = { ...token(['writer']), ModifyIndex: 2 }
    await turn(TTL)
    assert.equal(ended, 1)
    leave()
    const next = await find()
    next.onEnd(() => ended++)
    servers.token = undefined
    await turn(TTL)
    assert.equal(ended, 2)
    assert.equal(alarms.size, 0)
  })

  test('change with a policy that a server has itself, without a question', async () => {
    let own = policy('reader', 'key_prefix "" { policy = "read" }')
    let change = () => {}
    const here = { policy: () => own, onChange: (run: () => void) => (change = run) }
    const { asked, find } = stage({}, here)
    assert.deepEqual(may(await find()), [true, false])
    assert.deepEqual(asked(), ['ACL.TokenRead'])
    own = policy('reader', 'key_prefix "" { policy = "write" }')
    change()
    assert.deepEqual(may(await find()), [true, true])
    assert.deepEqual(asked(), [])
  })
})

suite('changes that a server reports', () => {
  for (const downPolicy of ['extend-cache', 'async-cache'] as const) {
    test(`a changed policy applies to the next request, with ${downPolicy}`, async () => {
      const { servers, find, report } = stage({ downPolicy })
      await find()
      servers.policies[0] = policy('reader', '')
      report('reader')
      assert.deepEqual(may(await find()), [false, false])
    })
  }

  test('changes of other rows cost no call', async () => {
    const { asked, find, report } = stage()
    await find()
    asked()
    report('writer', 'another-accessor')
    await find()
    assert.deepEqual(asked(), [])
  })

  test('a lagging follower does not bring a deleted token back', async () => {
    const { servers, follower, find, report } = stage()
    await find()
    follower.token = servers.token
    servers.token = undefined
    report('an-accessor')
    for (let i = 0; i < 2; i++) await assert.rejects(find(), /ACL not found/)
  })

  test('a resolution that was under way is repeated', async () => {
    const { servers, find, report } = stage()
    const pending = find()
    servers.token = undefined
    servers.policies = []
    report('an-accessor')
    await assert.rejects(pending, /ACL not found/)
  })

  test('extend-cache does not revive a deleted token in a later outage', async () => {
    const { servers, find, report, settle } = stage()
    await find()
    servers.token = undefined
    report('an-accessor')
    await settle()
    servers.failure = DOWN
    assert.deepEqual(may(await find()), [false, false])
  })

  test('a reset expires the cache, and leaves it to the down policy', async () => {
    const { servers, asked, find, report } = stage()
    await find()
    asked()
    report()
    servers.failure = DOWN
    assert.deepEqual(may(await find()), [true, false])
    assert.deepEqual(asked(), ['ACL.TokenRead'])
  })

  test('a waiting response is notified at the expiration time, before the TTL is over', async () => {
    const { servers, find, turn } = stage()
    servers.token = { ...token(['reader']), ExpirationTime: timeOf(500) }
    let ended = 0
    ;(await find()).onEnd(() => ended++)
    await turn(499)
    assert.equal(ended, 1)
  })
})
