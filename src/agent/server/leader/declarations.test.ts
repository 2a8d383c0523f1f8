/** Tests when a secondary asks for the primary's declarations, and what it does with the replies. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type LogRecord, makeLog } from '../../../base/logging/log.ts'
import type { TaggedMember } from '../../../core/gossip/feature-support.ts'
import { LOG_TAG } from '../../../core/gossip/log-format.ts'
import { memoryRows } from '../../../core/store/engine/memory.ts'
import { declarationRows } from '../../../core/store/sites/declarations.ts'
import { makeStore } from '../../../core/store/store.ts'
import { SERVER_TOKEN } from '../../../model/cluster/system-metadata.ts'
import { FEATURE_LEVEL, FEATURE_TAG } from '../../../model/features.ts'
import type { Caller } from '../../../model/rpc.ts'
import { declarationsDuty } from './declarations.ts'
import { ReplicationProgress } from './replication-progress.ts'

const TAGS = { role: 'consul', dc: 'dc1', build: '1.16.4', port: '8300', vsn: '2' }
const server = (tags: object) => ({ name: 's', status: 'alive', tags: { ...TAGS, ...tags } })
const OURS = server({ [LOG_TAG]: '1', [FEATURE_TAG]: `${FEATURE_LEVEL}` }) as TaggedMember
const CONSUL = server({}) as TaggedMember
const prefix = (name: string, Value = '{}') => ({ Key: `proconsul-declared:prefix:${name}`, Value })
const settle = () => new Promise((done) => setImmediate(done))

function setup(members: TaggedMember[]) {
  const store = makeStore(memoryRows())
  const asked: PromiseWithResolvers<object>[] = []
  const proposed: string[] = []
  const records: LogRecord[] = []
  const progress = new ReplicationProgress({ now: () => 0, date: () => 0 })
  let index = 0
  const duty = declarationsDuty({
    config: { datacenter: 'dc2', primaryDatacenter: 'dc1' },
    host: { now: () => 0, wake: () => () => {} },
    store,
    caller: { call: () => asked[asked.push(Promise.withResolvers()) - 1]!.promise } as unknown as Caller,
    async propose(command) {
      if (command.type === 'SystemMetadata')
        proposed.push(`${command.body.Op} ${command.body.Entry!.Key.split(':')[2]}`)
      return store.apply(++index, command)
    },
    token: () => '',
    progress,
    wanMembers: () => members,
    log: makeLog(
      'agent',
      (record) => records.push(record),
      () => 'warn',
    ),
  })
  duty.start()
  return {
    duty,
    asked,
    proposed,
    records,
    progress,
    rows: () => store.read(declarationRows),
    async answer(...Rows: object[]) {
      asked.at(-1)!.resolve({ Index: asked.length, Rows })
      await settle()
    },
  }
}

test('writes only the differences, and deletes before it adds', async () => {
  const { answer, proposed, rows } = setup([OURS])
  await answer(prefix('a/'), prefix('b/'), prefix('c/'))
  const changed = [prefix('a/x/'), prefix('b/'), prefix('c/', '{"Later":true}')]
  await answer(...changed)
  assert.deepEqual(proposed.slice(3), ['delete a/', 'upsert a/x/', 'upsert c/'])
  assert.deepEqual(rows(), changed)
})

test('copies no other system metadata', async () => {
  const { answer, proposed } = setup([OURS])
  await answer({ Key: SERVER_TOKEN, Value: 'theirs' })
  assert.deepEqual(proposed, [])
})

test('keeps its rows after a failure, logs it once, and asks again when the primary changes', async () => {
  const { duty, asked, answer, records, rows, progress } = setup([OURS])
  await answer(prefix('a/'))
  for (const calls of [3, 4]) {
    asked.at(-1)!.reject(new Error('no path'))
    await settle()
    duty.recheck()
    assert.equal(asked.length, calls)
  }
  assert.deepEqual([rows(), records.length], [[prefix('a/')], 1])
  assert.equal(progress.failures()[0]!.Data, 'declarations')
  await answer(prefix('a/'))
  assert.deepEqual(progress.failures(), [])
})

test('asks a primary that has a server of Consul only if something is declared', async () => {
  const members = [OURS, CONSUL]
  const { duty, asked, answer, rows } = setup(members)
  assert.equal(asked.length, 0)
  members.pop()
  duty.recheck()
  await answer(prefix('a/'))
  members.push(CONSUL)
  duty.recheck()
  await answer()
  assert.deepEqual(rows(), [])
})
