import assert from 'node:assert/strict'
import { test } from 'node:test'
import { cannedAgent, run } from './canned.suite.ts'

const NAME = 'a\nb\x1b[2J'
const SHOWN = String.raw`a\nb\u001b[2J`
const PAIRS = [{ Key: NAME, Value: btoa('1\n2\x1b'), Flags: 0, CreateIndex: 1, ModifyIndex: 1, LockIndex: 0 }]
const { env } = await cannedAgent({
  'GET /v1/catalog/services': { body: { [NAME]: [NAME] } },
  'GET /v1/kv/?keys=&separator=%2F': { body: [NAME] },
  'GET /v1/kv/?recurse=': { body: PAIRS },
  'GET /v1/kv/a': { body: PAIRS },
})

for (const [command, piped, onTerminal] of [
  ['catalog services', `${NAME}\n`, `${SHOWN}\n`],
  ['catalog services -tags', `${NAME}      ${NAME}\n`, `${SHOWN}      ${SHOWN}\n`],
  ['kv get -keys', `${NAME}\n`, `${SHOWN}\n`],
  ['kv get -recurse', `${NAME}:1\n2\x1b\n`, `${SHOWN}:1\n2\\u001b\n`],
  ['kv get a', '1\n2\x1b\n', '1\n2\x1b\n'],
] as const) {
  test(`${command}: only listings on a terminal are escaped`, async () => {
    assert.deepEqual(await run(command.split(' '), { env }), { code: 0, out: piped, err: '' })
    assert.equal((await run(command.split(' '), { env, isTerminal: true })).out, onTerminal)
  })
}
