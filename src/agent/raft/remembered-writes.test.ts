import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Command, EMPTY_COMMAND } from '../../model/command.ts'
import { remember, type WriteMemory } from './remembered-writes.ts'

test('a transaction is remembered only if it starts drains, since the reply lists them', (t) => {
  const onApplied = t.mock.fn<WriteMemory['onApplied']>()
  const write = { Sender: 'a', Seq: 1, Floor: 0 }
  const commands = [{ Drains: { Start: [{ ID: 'd' }] } }, {}].map((body) => ({ type: 'Txn', body, write }) as Command)
  const result = { kind: 'txn', response: { Results: null, Errors: null } } as const
  for (const command of commands) remember({ onApplied } as unknown as WriteMemory, 0, 1, command, result)
  const remembered = onApplied.mock.calls.map((call) => call.arguments[3].command)
  assert.deepEqual(remembered, [commands[0], EMPTY_COMMAND])
})
