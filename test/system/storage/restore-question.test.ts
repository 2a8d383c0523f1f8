/** `consul snapshot restore` of another cluster's snapshot, on a real terminal. */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { type TestContext, test } from 'node:test'
import { CONSUL, ROOT, startAgentProcess } from '../../support/process.ts'
import { makeUntil } from '../../support/until.ts'

const WAIT_MS = 50_000
const RESTORE = `'${CONSUL}' snapshot restore '${ROOT}/src/wire/archive/testdata/snapshot-peered.tar.gz'`
const QUESTION = /Take these over\?/

/** @param typed what is typed at the question, if one is expected; with null, the terminal has no input */
async function restore(t: TestContext, line: string, typed?: string | null) {
  const agent = await startAgentProcess(['-dev'], { checked: false })
  t.after(() => agent.kill())
  await agent.http('PUT', '/v1/kv/own', 'kept')
  const env = { ...process.env, SHELL: '/bin/sh', CONSUL_HTTP_ADDR: `127.0.0.1:${agent.ports.http}` }
  const terminal = spawn('script', ['-qec', line, '/dev/null'], { env })
  const closed = once(terminal, 'close')
  t.after(() => terminal.kill('SIGKILL') && closed)
  let output = ''
  terminal.stdout.on('data', (data) => (output += data))
  const until = makeUntil(WAIT_MS, () => output)
  if (typed === null) terminal.stdin.end()
  else if (typed !== undefined) {
    await until('the question', async () => QUESTION.test(output))
    terminal.stdin.write(typed)
  }
  await until('its end', async () => terminal.exitCode !== null)
  const [code] = await closed
  return { output, code, isKept: (await agent.http('GET', '/v1/kv/own')).status === 200 }
}

test('Ctrl-D at the question restores nothing', async (t) => {
  const { output, code, isKept } = await restore(t, RESTORE, '\x04')
  assert.deepEqual({ code, isKept }, { code: 1, isKept: true }, output)
})

test('a yes restores', async (t) => {
  const { output, code, isKept } = await restore(t, RESTORE, 'y\n')
  assert.deepEqual({ code, isKept }, { code: 0, isKept: false }, output)
})

test('a terminal without input, as a pipeline has, restores', async (t) => {
  const { output, code, isKept } = await restore(t, RESTORE, null)
  assert.deepEqual({ code, isKept }, { code: 0, isKept: false }, output)
})

test('a background job, which reading the terminal would stop, is warned and not asked', async (t) => {
  // Without the second command, the shell would replace itself by `timeout`, which would then be in the foreground.
  const { output, code, isKept } = await restore(t, `timeout 100 ${RESTORE}; exit $?`)
  assert.deepEqual({ code, isKept }, { code: 0, isKept: false }, output)
  assert.match(output, /Warning: the snapshot is from another cluster/)
  assert.doesNotMatch(output, QUESTION)
})
