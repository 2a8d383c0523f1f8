/** Which differences count as changes since the snapshot, whose index is 10 here. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Throttle } from '../../cli/throttle.ts'
import { Judge } from './judge.ts'
import { dnsQuestion } from './names.ts'
import { DNS_FAILED, type Question, type Side } from './question.ts'
import { httpQuestion } from './reads.ts'

type Answers = Record<string, [ours: unknown, theirs: unknown, index?: number]>

/** Judges the first of the reads. */
async function judge(answers: Answers): Promise<string> {
  const side =
    (at: 0 | 1): Side =>
    async ({ url }) => {
      const known = answers[url.slice('/v1/'.length)]
      return { status: known?.[at] ? 200 : 404, index: known?.[2] ?? 11, value: known?.[at] }
    }
  const question = httpQuestion(`/v1/${Object.keys(answers)[0]}`) as Question
  const deps = { ours: side(0), theirs: side(1), index: 10, context: {}, throttle: new Throttle() }
  const outcome = await new Judge(deps).decide(question)
  return outcome.verdict === 'unexplained' ? outcome.how : outcome.verdict
}

const key = (Key: string, Value = '', ModifyIndex = 10) => ({ Key, Value, ModifyIndex })
const [a, b] = [key('a'), key('b')]

test('a later write explains its own row and no other', async () => {
  assert.equal(
    await judge({
      'kv/?recurse=': [
        [a, b],
        [key('a', 'x', 11), b],
      ],
    }),
    'changed',
  )
  assert.equal(
    await judge({
      'kv/?recurse=': [
        [a, b],
        [key('a', 'x', 11), key('b', 'x')],
      ],
    }),
    '[].Value differs',
  )
  assert.equal(await judge({ 'kv/?recurse=': [[a], [a, b]] }), '[] is only in Consul')
  assert.equal(
    await judge({
      'kv/?recurse=': [
        [a, b],
        [b, a],
      ],
    }),
    '[] is in another order',
  )
})

test('a row that only we list counts as deleted only if Consul no longer stores it', async () => {
  const list: Answers = { 'kv/?recurse=': [[a, b], [a]] }
  assert.equal(await judge({ ...list, 'kv/b': [[b], undefined] }), 'changed')
  assert.equal(await judge({ ...list, 'kv/b': [[b], [b], 10] }), '[] is only in Proconsul')
})

test('a derived answer has changed only if one of its own sources has', async () => {
  const after = (DestinationName: string) =>
    judge({
      'connect/intentions/check?destination=db': [{ Allowed: true }, { Allowed: false }],
      'connect/intentions': [[], [{ DestinationName, ModifyIndex: 11 }]],
    })
  assert.deepEqual([await after('db'), await after('*'), await after('web')], ['changed', 'changed', 'Allowed differs'])
})

test("a documented difference excuses nothing beside it, and users' names are masked", async () => {
  const node = (fields: object) => ({ Services: { Secret: { ModifyIndex: 1, Meta: {}, ...fields } } })
  assert.equal(await judge({ 'catalog/node/n': [node({ Port: 0 }), node({})] }), 'documented')
  const how = await judge({ 'catalog/node/n': [node({ Port: 0 }), node({ Meta: { Secret: 'x' } })] })
  assert.equal(how, 'Services.*.Meta.* is only in Consul')
})

test("only a match by source may lack a peer's intention", async () => {
  const local = { SourceName: 'web', DestinationName: 'db', ModifyIndex: 1 }
  const theirs = { web: [local, { ...local, SourcePeer: 'east' }] }
  const match = (by: string, web: object[]) =>
    judge({ [`connect/intentions/match?by=${by}&name=web`]: [{ web }, theirs] })
  assert.equal(await match('source', [local]), 'documented')
  assert.equal(await match('source', []), '*[] is only in Consul')
  assert.equal(await match('destination', [local]), '*[] is only in Consul')
})

const LOOKUP = dnsQuestion('a.node.consul.', 1, { datacenter: 'dc1', domains: ['consul.'] }) as Question
const answering = (status: number, value: unknown) => async () => ({ status, index: 0, value })

test("Consul's SERVFAIL is no difference", async () => {
  const [ours, theirs] = [answering(200, ['rcode 0']), answering(DNS_FAILED, ['rcode 2'])]
  const judge = new Judge({ ours, theirs, index: 10, context: {}, throttle: new Throttle() })
  await assert.rejects(judge.decide(LOOKUP), { message: /SERVFAIL/, isFailure: true })
})

test('under a limit, a difference counts only after a pause and without a refusal', async () => {
  const decide = (consulValue: (throttle: Throttle) => unknown) => {
    const throttle = new Throttle()
    throttle.slowDown(50)
    const theirs = async () => ({ status: 200, index: 0, value: consulValue(throttle) })
    const judge = new Judge({ ours: answering(200, [a]), theirs, index: 10, context: {}, throttle })
    return judge.decide({ label: '', url: '/v1/kv/a' })
  }
  assert.equal((await decide(({ pauses }) => (pauses > 0 ? [a] : []))).verdict, 'same')
  assert.equal((await decide(() => [])).verdict, 'unexplained')
  const refusedFirst = (throttle: Throttle) => {
    throttle.pause()
    return []
  }
  await assert.rejects(decide(refusedFirst), /at a limit/)
})
