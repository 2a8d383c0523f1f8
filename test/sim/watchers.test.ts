/**
 * A watcher always follows its result. Under random commands of every type, for every read method and kind of token: a
 * commit that changes the result fires the read's watch and raises its index. And the events of every subscription
 * topic add up to the result of a fresh read. A blocking query returns only with a new result, except as listed in
 * watchers/blocked-client.ts.
 *
 * `PROCONSUL_WATCH_SEEDS=5000` makes a long run, and `PROCONSUL_WATCH_SEED` sets the first seed.
 */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { BlockingQueries } from '../../src/agent/dispatch/reads/blocking-queries.ts'
import { healthHistoryMethods } from '../../src/core/methods/catalog/health-history.ts'
import { sharedNodeMethods } from '../../src/core/methods/catalog/shared-node.ts'
import { methods } from '../../src/core/methods/index.ts'
import type { MethodTable, Read } from '../../src/core/methods/table.ts'
import { eventsOf } from '../../src/core/store/catalog/history-events.ts'
import { STATUS_CHANGES_KEY, StatusChanges } from '../../src/core/store/catalog/status-changes.ts'
import type { Change, Store } from '../../src/core/store/store.ts'
import { withScheduler } from '../../src/host/scheduler.ts'
import { ENTRY_TOPICS, SERVICE_HEALTH, SERVICE_HEALTH_CONNECT } from '../../src/model/catalog/subscribe.ts'
import type { Command } from '../../src/model/command.ts'
import type { Method } from '../../src/model/rpc.ts'
import { encodeState, StateReader } from '../../src/wire/archive/snapshot.ts'
import { CommandGenerator } from '../interop/log/fixture.ts'
import { textOf, withoutZeroValues } from '../interop/log/records.ts'
import { makeCluster } from '../support/cluster.ts'
import { BlockedClient } from './watchers/blocked-client.ts'
import { COMMAND_TYPES, initialCommands, MIXTURES } from './watchers/commands.ts'
import { QUERIES, randomToken, TOKENS, WITH_MANY_OPTIONS, WITHOUT_INDEX } from './watchers/queries.ts'
import { Subscriptions, TOPICS } from './watchers/subscriptions.ts'
import { type Query, Watcher } from './watchers/watcher.ts'

const FIRST_SEED = Number(process.env.PROCONSUL_WATCH_SEED ?? 1)
const SEEDS = Number(process.env.PROCONSUL_WATCH_SEEDS ?? 117)
const COMMANDS = 60
const MANY = 5

interface Follower {
  /** The method or topic. */
  subject: string
  name: string
  state: { changes: number; check(changes?: readonly Change[]): string | undefined }
}

/** The method table of a server, which records the status changes of checks. */
function serverMethods(store: Store): MethodTable {
  const record = new StatusChanges(() => 0, 0)
  store.onCommit((commit) => {
    const events = store.read((txn) => eventsOf(commit, txn, { date: () => 0, redact: (text) => text }))
    if (record.record(commit, events, 'live')) store.notify(STATUS_CHANGES_KEY)
  })
  return { ...methods, ...healthHistoryMethods(record), ...sharedNodeMethods('n1') }
}

/** A state from a snapshot lacks the rows that are derived from commits. */
function reload(store: Store): void {
  const { rows, applied } = store.snapshot()
  store.restore(applied, (txn) => {
    const reader = new StateReader(txn)
    for (const chunk of encodeState(rows, applied)) reader.push(chunk)
    reader.finish()
  })
  rows.release()
}

function randomQueries(gen: CommandGenerator, store: Store): (Query & { name: string })[] {
  const table = serverMethods(store)
  return (Object.keys(QUERIES) as Method[]).flatMap((method) =>
    Array.from({ length: WITH_MANY_OPTIONS.includes(method) ? MANY : 1 }, () => {
      const [args, token] = [QUERIES[method]!(gen), randomToken(gen)]
      const name = `${textOf(withoutZeroValues(args))}, ${token} token`
      return { method, definition: table[method] as Read<Method>, args, authorizer: TOKENS[token]!, name }
    }),
  )
}

function openWatchers(gen: CommandGenerator, store: Store): Follower[] {
  return randomQueries(gen, store).map((query) => ({
    subject: query.method,
    name: query.name,
    state: new Watcher(store, query),
  }))
}

function openSubscriptions(gen: CommandGenerator, subscriptions: Subscriptions): Follower[] {
  return [...TOPICS, SERVICE_HEALTH, SERVICE_HEALTH_CONNECT, SERVICE_HEALTH_CONNECT].map((topic) => {
    const state = subscriptions.open(gen, topic)
    return { subject: `topic ${topic}`, name: state.name, state }
  })
}

/**
 * @param violations receives the first violation of each method and topic
 * @param covered receives the types of the applied commands, and the methods and topics whose result has changed
 */
function run(seed: number, violations: Map<string, string>, covered: Set<string>): void {
  const gen = new CommandGenerator(seed, '1.16.4')
  const cluster = makeCluster({ applied: 1 })
  const { store } = cluster
  const apply = (command: Command) => {
    const commit = store.apply(gen.index, { ...command, stamp: { time: 1000 * gen.index, accessor: '' } })
    if (commit.result.kind !== 'failed') covered.add(command.type)
    gen.index += 1
    return commit
  }
  gen.index = store.applied + 1
  for (const command of initialCommands(gen)) apply(command)
  const randomCommand = () => store.read((txn) => gen.one(MIXTURES[seed % MIXTURES.length]!)(gen, txn))
  for (let left = gen.one([0, 20, 60]); left > 0; left--) apply(randomCommand())
  if (gen.chance(0.3)) reload(store)
  const subscriptions = new Subscriptions(cluster)
  let followers = openWatchers(gen, store)
  const subscribeAt = gen.int(COMMANDS / 3)
  for (let step = 0; step < COMMANDS; step++) {
    if (step === subscribeAt) followers.push(...openSubscriptions(gen, subscriptions))
    const command = randomCommand()
    const { index, changes } = apply(command)
    if (changes.length === 0 && command.type !== 'KVHistory') continue
    // Otherwise the events of several commits are coalesced.
    const isFlushed = gen.chance(0.7)
    if (isFlushed) subscriptions.flush()
    followers = followers.filter(({ subject, name, state }) => {
      // As in Consul, a client must return before the tombstones of its prefix are collected.
      if (command.type === 'Tombstone' && state instanceof Watcher && subject.startsWith('KVS.List'))
        state.order.forget()
      if (!isFlushed && !(state instanceof Watcher)) return true
      const violation = state.check(command.type === 'KVHistory' ? undefined : changes)
      if (state.changes > 0) covered.add(subject)
      if (violation === undefined) return true
      const cause = `${command.type} ${textOf(withoutZeroValues(command.body))}`
      const text = `seed ${seed}, ${subject} ${name}: ${violation}, at ${index} after ${cause}`
      if (!violations.has(subject)) violations.set(subject, text)
      return false
    })
  }
}

/** @returns the clients, once they have followed all commands */
async function runBlocked(seed: number, violations: string[]): Promise<BlockedClient[]> {
  const gen = new CommandGenerator(seed, '1.16.4')
  const { store } = makeCluster({ applied: 1 })
  const apply = (command: Command) => {
    store.apply(gen.index, { ...command, stamp: { time: 1000 * gen.index, accessor: '' } })
    gen.index += 1
  }
  const randomCommand = () => store.read((txn) => gen.one(MIXTURES[seed % MIXTURES.length]!)(gen, txn))
  gen.index = store.applied + 1
  for (const command of initialCommands(gen)) apply(command)
  for (let left = 20; left > 0; left--) apply(randomCommand())
  const queue: (() => void)[] = []
  const host = withScheduler({ now: () => 0, soon: (run: () => void) => void queue.push(run), wake: () => () => {} })
  const settle = async () => {
    do {
      for (const run of queue.splice(0)) run()
      await new Promise(setImmediate)
    } while (queue.length > 0)
  }
  const reads = new BlockingQueries(host, store)
  // The reads of keys are not compared.
  const queries = randomQueries(gen, store).filter(({ method }) => !method.startsWith('KVS.'))
  const clients = queries.map((query) => new BlockedClient(reads, query))
  const followed = Promise.all(clients.map((client) => client.follow()))
  for (let step = 0; step < COMMANDS / 2; step++) {
    // One run may see several commits, which may also undo each other.
    for (let left = gen.one([1, 1, 3]); left > 0; left--) apply(randomCommand())
    await settle()
    for (const [i, client] of clients.entries())
      if (client.isBehind()) violations.push(`seed ${seed}, ${queries[i]!.method} ${queries[i]!.name}: lost wake-up`)
  }
  for (const [i, { needless, query }] of clients.entries())
    if (needless > 0)
      violations.push(`seed ${seed}, ${query.method} ${queries[i]!.name}: ${needless} needless wake-ups`)
  reads.stop()
  await followed
  return clients
}

test('every read method has a query', () => {
  const reads = (Object.keys(methods) as Method[]).filter((method) => methods[method].kind === 'read')
  assert.deepEqual([...Object.keys(QUERIES), ...WITHOUT_INDEX].sort(), reads.sort())
})

test('a commit that changes a result fires its watch, raises its index, and reaches its subscribers', () => {
  const violations = new Map<string, string>()
  const covered = new Set<string>()
  for (let seed = FIRST_SEED; seed < FIRST_SEED + SEEDS; seed++) run(seed, violations, covered)
  if (violations.size > 0) assert.fail([...violations.values()].join('\n'))
  if (process.env.PROCONSUL_WATCH_SEED !== undefined) return
  const topics = TOPICS.filter((topic) => ENTRY_TOPICS.get(topic) !== null).map((topic) => `topic ${topic}`)
  const missing = [...COMMAND_TYPES, ...Object.keys(QUERIES), ...topics].filter((each) => !covered.has(each))
  assert.deepEqual(missing, [], 'every command was applied, and every result has changed')
})

test('a blocking query returns for each change of its result, and for no other', async () => {
  const violations: string[] = []
  let needed = 0
  for (let seed = FIRST_SEED; seed < FIRST_SEED + SEEDS / 5; seed++)
    for (const client of await runBlocked(seed, violations)) needed += client.needed
  assert.deepEqual([...new Set(violations)].slice(0, 20), [])
  assert.ok(needed > SEEDS, `only ${needed} results have changed`)
})
