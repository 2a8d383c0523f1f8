/** Replays entries as a leader of 0.7.0 has logged them, beside the same commands from Consul and from this version. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { memoryRows } from '../../core/store/engine/memory.ts'
import { makeStore } from '../../core/store/store.ts'
import { sampleQuery } from '../../core/store/testing/samples.ts'
import type { Command } from '../../model/command.ts'
import { completeEntry } from '../../model/config-entries/config-entry.ts'
import { decodeCommand, encodeCommand } from '../../wire/raft/command.ts'

const write = { Sender: 'a', Seq: 1, Floor: 1 }
const LOGGED_BY = {
  consul: (command: Command) => encodeCommand(command),
  // The identity is a msgpack array of its three fields.
  '0.7.0': (command: Command) => Buffer.concat([encodeCommand(command), Buffer.from('93a1610101', 'hex')]),
  current: (command: Command) => encodeCommand({ ...command, write }),
}

/** @returns for each leader, whether the last command is applied */
function verdicts(...commands: Command[]) {
  const verdict = (encode: (command: Command) => Uint8Array) => {
    const store = makeStore(memoryRows())
    const results = commands.map((each, i) => store.apply(i + 1, decodeCommand(encode(each)) as Command))
    return results.at(-1)!.result.kind !== 'failed'
  }
  return Object.fromEntries(Object.entries(LOGGED_BY).map(([leader, encode]) => [leader, verdict(encode)]))
}
const ONLY_THEN = { consul: false, '0.7.0': true, current: false }
const NOT_THEN = { consul: true, '0.7.0': false, current: true }

function template(id: number, service: object): Command {
  const base = sampleQuery(`00000000-0000-0000-0000-00000000000${id}`, 'db')
  const Template = { Type: 'name_prefix_match', Regexp: '', RemoveEmptyTags: false }
  const Query = { ...base, Session: '', Template, Service: { ...base.Service, ...service } }
  return { type: 'PreparedQuery', body: { Datacenter: 'dc1', Token: '', Op: 'create', Query } }
}
const tagged = (expression: string) => ({ Tags: [`\x24{${expression}}`] })

function entry(fields: object): Command {
  return {
    type: 'ConfigEntry',
    body: { Datacenter: 'dc1', Token: '', Op: 'upsert', Entry: completeEntry(fields as never) },
  }
}

test('a template that 0.7.0 has refused does not take the name of a later query', () => {
  const conditional = template(1, tagged('match(2) == "" ? "primary" : match(2)'))
  assert.deepEqual(verdicts(conditional), NOT_THEN)
  assert.deepEqual(verdicts(conditional, template(2, tagged('match(2)'))), ONLY_THEN)
})

test('a template that only 0.7.0 has accepted stays', () => {
  for (const service of [tagged('"\\q"'), tagged('1.'), { Peer: '\x24{unknown}' }])
    assert.deepEqual(verdicts(template(1, service)), ONLY_THEN, JSON.stringify(service))
})

test('a template with a typo stays refused', () => {
  for (const expression of ['name.ful', 'match(1', '"\\\\" "'])
    assert.equal(verdicts(template(1, tagged(expression)))['0.7.0'], false, expression)
})

test('config entries keep the verdict of 0.7.0', () => {
  const defaults = (protocol: unknown) => entry({ Kind: 'proxy-defaults', Name: 'global', Config: { protocol } })
  assert.deepEqual(verdicts(defaults(['http'])), ONLY_THEN)
  const halves = (i: number) => ['a', 'b'].map((side) => ({ Weight: 50, Service: `${side}${i - 1}` }))
  const splitters = Array.from({ length: 28 }, (_, n) =>
    entry({ Kind: 'service-splitter', Name: `${'ab'[n % 2]}${n >> 1}`, Splits: halves(n >> 1) }),
  )
  assert.deepEqual(verdicts(defaults('http'), ...splitters), NOT_THEN)
})
