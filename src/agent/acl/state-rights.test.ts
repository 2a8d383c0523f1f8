/** Rights as a server's state gives them: they hold until a row changes that they rest on, and not a commit longer. */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { makeCompiler } from '../../core/acl/compile.ts'
import { memoryRows } from '../../core/store/engine/memory.ts'
import { makeStore } from '../../core/store/store.ts'
import type { AclPolicy, AclRole, AclToken } from '../../model/acl.ts'
import type { Command } from '../../model/command.ts'
import { timeOf } from '../../model/time.ts'
import { stateRights } from './state-rights.ts'

const POLICY = '10000000-0000-0000-0000-000000000000'
const ROLE = '20000000-0000-0000-0000-000000000000'
const INDEXES = { Hash: null, CreateIndex: 0, ModifyIndex: 0 }

function stage() {
  const store = makeStore(memoryRows())
  const clock = { now: 0 }
  const timers = new Set<{ at: number; run(): void }>()
  let index = 0
  const write = (command: Command) => assert.notEqual(store.apply(++index, command).result.kind, 'failed')
  const find = stateRights({
    ...{ store, datacenter: 'dc1', compile: makeCompiler('deny'), hide: () => {} },
    host: {
      now: () => clock.now,
      date: () => clock.now,
      wake(at, run) {
        const timer = { at, run }
        timers.add(timer)
        return () => timers.delete(timer)
      },
    },
  })
  const options = { CAS: false, AllowMissingLinks: true, ProhibitUnprivileged: false, FromReplication: false }
  const setPolicy = (level: string, Datacenters: string[] | null = null) => {
    const Rules = `key_prefix "" { policy = "${level}" }`
    const policy: AclPolicy = { ID: POLICY, Name: 'p', Description: '', Rules, Syntax: 0, Datacenters, ...INDEXES }
    write({ type: 'ACLPolicySet', body: { Policies: [policy] } })
  }
  const setRole = (policies: string[]) => {
    const Policies = policies.map((ID) => ({ ID, Name: '' }))
    const identities = { ServiceIdentities: null, NodeIdentities: null }
    const role: AclRole = { ID: ROLE, Name: 'r', Description: '', Policies, ...identities, ...INDEXES }
    write({ type: 'ACLRoleSet', body: { Roles: [role], AllowMissingLinks: true } })
  }
  const setToken = (more: Partial<AclToken>) => {
    const token: AclToken = {
      ...{ AccessorID: 'accessor', SecretID: 'secret', Description: '', Policies: null, Roles: null },
      ...{ ServiceIdentities: null, NodeIdentities: null, Type: '', Rules: '', Local: false, AuthMethod: '' },
      ...{ ExpirationTime: null, ExpirationTTL: 0, CreateTime: timeOf(0), ...INDEXES, ...more },
    }
    write({ type: 'ACLTokenSet', body: { ...options, Tokens: [token] } })
  }
  const mayWrite = () => find('secret')?.can.allowed('key', 'write', 'k')
  return { clock, timers, write, find, setPolicy, setRole, setToken, mayWrite }
}

suite('rights of the state', () => {
  test('change with the token, its roles and their policies, also those that come later', () => {
    const { write, find, setPolicy, setRole, setToken, mayWrite } = stage()
    assert.equal(find('secret'), undefined)
    setToken({ Roles: [{ ID: ROLE, Name: '' }] })
    assert.equal(mayWrite(), false)
    setRole([POLICY])
    assert.equal(mayWrite(), false)
    setPolicy('write')
    assert.equal(mayWrite(), true)
    setPolicy('write', ['dc2'])
    assert.equal(mayWrite(), false)
    setPolicy('write')
    setRole([])
    assert.equal(mayWrite(), false)
    setToken({ Policies: [{ ID: POLICY, Name: '' }] })
    assert.equal(mayWrite(), true)
    write({ type: 'ACLTokenDelete', body: { TokenIDs: ['accessor'] } })
    assert.equal(find('secret'), undefined)
  })

  test('are the same object until then, and tell who waits for their end', () => {
    const { find, setPolicy, setToken } = stage()
    setPolicy('read')
    setToken({ Policies: [{ ID: POLICY, Name: '' }] })
    const rights = find('secret')!
    let ended = 0
    rights.onEnd(() => ended++)
    setToken({ AccessorID: 'another', SecretID: 'another' })
    assert.equal(find('secret'), rights)
    assert.equal(ended, 0)
    setPolicy('write')
    assert.equal(ended, 1)
    assert.notEqual(find('secret'), rights)
  })

  test('notify a waiting response at the expiration time, with a timer only while one waits', () => {
    const { clock, timers, find, setToken } = stage()
    setToken({ ExpirationTime: timeOf(1_000) })
    const rights = find('secret')!
    rights.onEnd(() => assert.fail('unsubscribed'))()
    assert.equal(timers.size, 0)
    let ended = 0
    rights.onEnd(() => ended++)
    const [timer] = timers
    assert.equal(timer?.at, 1_000)
    clock.now = 1_000
    timer.run()
    assert.equal(ended, 1)
  })

  test('notify a response that subscribes after they have ended', async () => {
    const { write, find, setToken } = stage()
    setToken({})
    const rights = find('secret')!
    write({ type: 'ACLTokenDelete', body: { TokenIDs: ['accessor'] } })
    let ended = 0
    rights.onEnd(() => ended++)
    await Promise.resolve()
    assert.equal(ended, 1)
  })

  test('end when the token expires, though it is still there', () => {
    const { clock, find, setToken } = stage()
    setToken({ ExpirationTime: timeOf(1_000) })
    assert.ok(find('secret'))
    clock.now = 1_000
    assert.equal(find('secret'), undefined)
    assert.equal(find('secret'), undefined)
  })
})
