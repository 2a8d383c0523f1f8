/**
 * A leader with pipelined commands: no key is acquired within the lock delay of its invalidated holder, and writes wait
 * only where they must. FUZZ_SEED and FUZZ_RUNS choose the random runs.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { makeCluster } from '../../../test/support/cluster.ts'
import { type Random, seededRandom } from '../../base/random.ts'
import { allowAll } from '../../core/acl/authorizer.ts'
import { trackLockDelays } from '../../core/leader/lock-delay.ts'
import { kvMethods } from '../../core/methods/kv/kv.ts'
import type { Env } from '../../core/methods/table.ts'
import { txnMethods } from '../../core/methods/txn/txn.ts'
import { memoryRows } from '../../core/store/engine/memory.ts'
import { holderOf } from '../../core/store/kv/lock-delays.ts'
import { needsRollback } from '../../core/store/sliced-write.ts'
import { makeStore } from '../../core/store/store.ts'
import { sampleCheck, sampleEntry, sampleNode, sampleService, sampleSession } from '../../core/store/testing/samples.ts'
import type { Command } from '../../model/command.ts'
import { ConsulError } from '../../model/errors.ts'
import type { KVOp } from '../../model/kv/kv.ts'
import { NO_TXN_OP, type TxnOp } from '../../model/txn.ts'
import { trackPendingLocks } from './pending-locks.ts'
import { throughStages } from './stages.ts'

const DELAY_MS = 15_000
const KEYS = ['k', 'l']
const id = (digit: string) => '00000000-0000-0000-0000-000000000000'.replaceAll('0', digit)
const NODE = { Datacenter: 'dc1', Node: 'n', Address: '10.0.0.1', ID: id('1') }
/** The holder follows `middle`, which follows `first`, which depends on the check `c` of the service `web`. */
const [FIRST, MIDDLE, HOLDER, TAKER, OTHER] = [...'abcde'].map(id) as [string, string, string, string, string]

const check = (Status: string, ServiceID = 'web') => sampleCheck('n', 'c', { ServiceID, ServiceName: '', Status })
const following = (CheckID: string, SessionName: string) => {
  const plain = sampleCheck('n', CheckID, { Type: 'session', ServiceID: '', Status: 'passing' })
  return { ...plain, Definition: { ...plain.Definition, SessionName } }
}
const service = (name: string) => ({ ...sampleService('n', name).Service, Port: 80 })
const register = (more: object): Command => ({ type: 'Register', body: { ...NODE, ...more } })
const deregister = (more: object): Command => ({ type: 'Deregister', body: { Node: 'n', ...more } })
const create = (ID: string, Node: string, more: object = {}): Command => ({
  type: 'Session',
  body: { Op: 'create', Session: sampleSession(ID, Node, { NodeChecks: [], LockDelay: DELAY_MS * 1e6, ...more }) },
})
const destroy = (ID: string): Command => ({ type: 'Session', body: { Op: 'destroy', Session: sampleSession(ID, 'n') } })
const txn = (...ops: Partial<TxnOp>[]): Command => ({
  type: 'Txn',
  body: { Ops: ops.map((op) => ({ ...NO_TXN_OP, ...op })) },
})
const kvOp = (Verb: KVOp, Session = '', key = 'k') => ({ KV: { Verb, DirEnt: sampleEntry(key, { Session }) } })
const kv = (Op: KVOp, Session = '', key = 'k'): Command => ({
  type: 'KVS',
  body: { Op, DirEnt: sampleEntry(key, { Session }) },
})

const setUp = (Behavior: string): Command[] => [
  register({ Service: service('db') }),
  register({ Service: service('web'), Checks: [check('passing'), following('f', 'first'), following('m', 'middle')] }),
  register({ Node: 'o', ID: '' }),
  create(FIRST, 'n', { Name: 'first', NodeChecks: ['c'] }),
  create(MIDDLE, 'n', { Name: 'middle', NodeChecks: ['f'] }),
  create(HOLDER, 'n', { NodeChecks: ['m'], Behavior }),
  create(TAKER, 'o'),
  create(OTHER, 'o'),
  kv('lock', HOLDER),
]

/** Judges the log by what each single operation does to a store of its own. */
class Referee {
  readonly #store = makeStore(memoryRows())
  readonly #delayedUntil = new Map<string, number>()
  invalidations = 0

  /** @param command one that has succeeded */
  observe(now: number, command: Command): void {
    for (const step of command.type === 'Txn' ? command.body.Ops!.map((op) => txn(op)) : [command]) {
      const before = KEYS.map((key) => this.#liveHolder(key))
      this.#store.apply(this.#store.applied + 1, unconditional(step))
      for (const [at, key] of KEYS.entries()) {
        const [former, holder] = [before[at]!, this.#liveHolder(key)]
        if (former !== '' && !this.#lives(former)) {
          this.#delayedUntil.set(key, now + DELAY_MS)
          this.invalidations += 1
        }
        const isAcquired = holder !== '' && holder !== former
        assert.ok(!isAcquired || now >= (this.#delayedUntil.get(key) ?? 0), `${key} was acquired within its delay`)
      }
    }
  }

  #lives = (session: string) => this.#store.read((rows) => rows.get('sessions', session)) !== undefined

  #liveHolder(key: string): string {
    const holder = this.#store.read((rows) => holderOf(rows, key))
    return this.#lives(holder) ? holder : ''
  }
}

/** The referee's indexes differ from the leader's. */
function unconditional(step: Command): Command {
  const op = step.type === 'Txn' ? step.body.Ops![0]!.Check : null
  return op?.Verb === 'cas' ? txn({ Check: { ...op, Verb: 'set' } }) : step
}

/** The leader's steps of a write (agent/dispatch/writes/local-writes.ts), with a log that is applied on demand. */
class Leader {
  now = 0
  readonly store = makeStore(memoryRows())
  readonly referee = new Referee()
  readonly log: (() => void)[] = []
  readonly #pending = trackPendingLocks(this.store)
  readonly #propose = throughStages(
    [this.#pending.track],
    (command) => new Promise((done) => this.log.push(() => done(this.#apply(command)))),
  )
  readonly #env: Env

  constructor(behavior = 'release') {
    const delays = trackLockDelays(this.store, () => this.now)
    this.#env = {
      ...makeCluster().env,
      lockDelayed: (key) => delays.isDelayed(this.now, key),
      tryOut: (commands) => this.store.tryOut(commands),
    }
    for (const command of setUp(behavior)) assert.notEqual(this.#apply(command).result.kind, 'failed')
  }

  /** @returns the response if there is no log entry, otherwise whether the command has succeeded */
  async write(request: Command): Promise<unknown> {
    for (;;) {
      const proposal = this.#proposal(request)
      if ('response' in proposal) return proposal.response
      const conflict = this.#pending.conflict(proposal.command)
      if (conflict === undefined) return !needsRollback((await this.#propose(proposal.command)).result)
      await conflict
    }
  }

  async applyAll(): Promise<void> {
    for (await tick(); this.log.length > 0; await tick()) this.log.shift()!()
  }

  #proposal(command: Command): { command: Command } | { response: unknown } {
    return this.store.read((rows) => {
      if (command.type === 'KVS') return kvMethods['KVS.Apply'].propose(rows, command.body, allowAll, this.#env)
      if (command.type === 'Txn') return txnMethods['Txn.Apply'].propose(rows, command.body, allowAll, this.#env)
      return { command }
    })
  }

  #apply(command: Command) {
    // Entries without a command lie in between.
    const commit = this.store.apply(this.store.applied + 2, command)
    if (!needsRollback(commit.result)) this.referee.observe(this.now, command)
    return commit
  }
}

const tick = () => new Promise(setImmediate)

const ENDING_OPS: Record<string, Partial<TxnOp>> = {
  session: { Session: { Verb: 'delete', Session: sampleSession(HOLDER, 'n') } },
  check: { Check: { Verb: 'set', Check: check('critical') } },
  'deleted check': { Check: { Verb: 'delete', Check: following('f', 'first') } },
  service: { Service: { Verb: 'delete', Node: 'n', Service: service('web') } },
  node: { Node: { Verb: 'delete', Node: sampleNode('n') } },
  'renamed node': { Node: { Verb: 'set', Node: sampleNode('renamed', { ID: NODE.ID }) } },
}

const ENDS: Record<string, Command[]> = {
  destroy: [destroy(HOLDER.toUpperCase())],
  'followed session': [destroy(MIDDLE)],
  'chain of session checks': [destroy(FIRST)],
  'critical check': [register({ Check: check('critical') })],
  'check without a status': [register({ Checks: [check('')] })],
  'renamed node': [register({ Node: 'renamed' })],
  'deregistered node': [deregister({ Node: 'N' })],
  'deregistered service': [deregister({ ServiceID: 'web' })],
  'deregistered check': [deregister({ CheckID: 'c' })],
  'check that moves to a service which is then deregistered': [
    register({ Check: check('passing', 'db') }),
    deregister({ ServiceID: 'db' }),
  ],
  ...Object.fromEntries(Object.entries(ENDING_OPS).map(([name, op]) => [`${name} in a transaction`, [txn(op)]])),
}

const TAKEOVERS = [
  kv('lock', TAKER),
  txn(kvOp('lock', TAKER)),
  txn(kvOp('delete'), kvOp('lock', TAKER)),
  txn(kvOp('delete-tree'), kvOp('lock', TAKER)),
  txn(kvOp('unlock', HOLDER), kvOp('lock', TAKER)),
]

for (const [name, commands] of Object.entries(ENDS)) {
  test(`no lock passes the pending end of its holder: ${name}`, async () => {
    for (const takeover of TAKEOVERS) {
      const leader = new Leader()
      const writes = [...commands, takeover].map((command) => leader.write(command))
      await leader.applyAll()
      assert.notEqual((await Promise.all(writes)).at(-1), true)
      assert.equal(leader.referee.invalidations, 1)
      leader.now += DELAY_MS
      const later = leader.write(TAKEOVERS[2]!)
      await leader.applyAll()
      assert.equal(await later, true)
    }
  })
}

for (const [name, op] of Object.entries(ENDING_OPS)) {
  test(`a transaction cannot end a session and take its lock: ${name}`, async () => {
    const leader = new Leader()
    const refusal = leader.write(txn(op, kvOp('delete'), kvOp('lock', TAKER)))
    await leader.applyAll()
    const Errors = [{ OpIndex: 2, What: 'failed to lock key "k" due to lock delay' }]
    assert.deepEqual(await refusal, { Results: null, Errors })
  })
}

test('a handover, a free key and the holder wait for no write that leaves the holder alone', async () => {
  const leader = new Leader()
  const writes = [
    register({ Check: check('warning') }),
    deregister({ ServiceID: 'db' }),
    destroy(OTHER),
    kv('lock', TAKER, 'l'),
    txn(kvOp('lock', HOLDER)),
  ].map((command) => leader.write(command))
  assert.equal(leader.log.length, writes.length)
  await leader.applyAll()
  writes.push(leader.write(register({ Check: check('passing') })))
  writes.push(leader.write(txn(kvOp('unlock', HOLDER), kvOp('lock', TAKER), ENDING_OPS.node!)))
  assert.equal(leader.log.length, 2)
  await leader.applyAll()
  assert.deepEqual(new Set(await Promise.all(writes)), new Set([true]))
  const again = leader.write(kv('lock', TAKER))
  await leader.applyAll()
  assert.equal(await again, true, 'a release starts no delay')
})

test('a contender is refused at once and without a log entry, however many writes are pending', async () => {
  const leader = new Leader()
  void leader.write(register({ Check: check('warning') }))
  const refusals = [kv('lock', TAKER), txn(kvOp('set', '', 'l'), kvOp('lock', TAKER))].map((each) => leader.write(each))
  const Errors = [{ OpIndex: 1, What: 'failed to lock key "k", lock is already held' }]
  assert.deepEqual(await Promise.race([Promise.all(refusals), tick()]), [false, { Results: null, Errors }])
  await assert.rejects(leader.write(kv('lock', id('f'))), /raft apply failed: invalid session/)
  assert.equal(leader.log.length, 1)
})

function randomCommand(random: Random, applied: number): Command {
  const one = <T>(items: readonly T[]): T => items[random.int(items.length)]!
  const session = () => one([FIRST, MIDDLE, HOLDER, HOLDER, TAKER, TAKER, OTHER])
  const key = () => one(['k', 'k', 'l'])
  const someCheck = () =>
    one([
      check(one(['passing', 'passing', 'critical']), one(['web', 'db', ''])),
      following(one(['c', 'f', 'm']), one(['first', 'middle', 'nobody'])),
    ])
  const verb = () => one(['lock', 'lock', 'lock', 'unlock', 'delete', 'delete-tree', 'set'] as const)
  const op = () =>
    one<() => Partial<TxnOp>>([
      () => kvOp(verb(), session(), key()),
      () => kvOp('delete', '', key()),
      () => one(Object.values(ENDING_OPS)),
      () => ({ Service: { Verb: 'delete', Node: 'n', Service: service('db') } }),
      () => ({ Check: { Verb: 'set', Check: someCheck() } }),
      () => ({ Check: { Verb: 'cas', Check: { ...check('critical'), ModifyIndex: applied + 2 } } }),
    ])()
  return one<() => Command>([
    () => kv(verb(), session(), key()),
    () => kv('lock', session(), key()),
    () => txn(op()),
    () => txn(...Array.from({ length: 1 + random.int(3) }, op), kvOp('lock', session(), key())),
    () => one(TAKEOVERS),
    () => register({ Check: someCheck() }),
    () => one([deregister({ ServiceID: one(['web', 'db']) }), destroy(session())]),
  ])()
}

test('random pipelined commands acquire no key within the delay of its invalidated holder', async () => {
  const first = Number(process.env.FUZZ_SEED ?? 1)
  const runs = Number(process.env.FUZZ_RUNS ?? 400)
  let invalidations = 0
  for (let seed = first; seed < first + runs; seed++) {
    const random = seededRandom(seed)
    const leader = new Leader(seed % 2 === 0 ? 'release' : 'delete')
    const failures: unknown[] = []
    const write = () =>
      leader.write(randomCommand(random, leader.store.applied)).catch((error: unknown) => {
        if (!(error instanceof ConsulError)) failures.push(error)
      })
    const writes: Promise<unknown>[] = []
    try {
      for (let step = 0; step < 24; step++) {
        const choice = random.int(12)
        if (choice < 7) writes.push(write())
        else if (choice < 9) leader.log.shift()?.()
        else if (choice < 11) await tick()
        else leader.now += random.int(DELAY_MS)
      }
      await leader.applyAll()
      await Promise.all(writes)
      assert.deepEqual(failures, [])
    } catch (cause) {
      throw new Error(`FUZZ_SEED=${seed}`, { cause })
    }
    invalidations += leader.referee.invalidations
  }
  assert.ok(invalidations > runs / 3, `only ${invalidations} holders were invalidated`)
})
