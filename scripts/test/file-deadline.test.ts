/** A test file that hangs is killed with its descendants, and reports where it hung and what had failed before. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { connect } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import type { TestEvent } from 'node:test/reporters'
import { NO_PROC } from '../../test/support/peer-socket.ts'
import { runUntil } from './file-deadline.ts'
import { mayRepeat } from './repeats.ts'
import { resultsOf } from './results.ts'

const LEAK = 'setInterval(() => {}, 1000)'
const NEVER = `new Promise(() => ${LEAK})`

const folder = mkdtempSync(join(tmpdir(), 'proconsul-deadline-'))
after(() => rmSync(folder, { recursive: true }))
// With this variable, node:test refuses to run files from within a test.
delete process.env.NODE_TEST_CONTEXT

/** Runs a file whose deadline passes at the first event for which `isDeadline` is true. */
async function runCase(body: string, isDeadline: (event: TestEvent) => boolean | Promise<boolean>) {
  const file = join(folder, 'case.mjs')
  writeFileSync(file, `import { after, before, suite, test } from 'node:test'; ${body}`)
  const deadline = new AbortController()
  const events: TestEvent[] = []
  for await (const event of runUntil(deadline.signal, file, { execArgv: [] })) {
    events.push(event)
    if (await isDeadline(event)) deadline.abort()
  }
  return { ...resultsOf(events), isRepeated: mayRepeat('a.test.ts', events) }
}

const at = (type: TestEvent['type'], name: string) => (event: TestEvent) =>
  event.type === type && (event.data as { name: string }).name === name

test('a file that ends in time passes', async () => {
  const { passed, failures } = await runCase(`test('a', () => {})`, () => false)
  assert.deepEqual([passed, failures], [1, []])
})

test('a file that does not exit after its tests fails, and may run again', async () => {
  const { passed, failures, isRepeated } = await runCase(`test('a', () => { ${LEAK} })`, at('test:pass', 'a'))
  assert.deepEqual([passed, failures.length, isRepeated], [1, 1, true])
  assert.match(failures[0]!, /the file timed out, and was killed\. Unfinished tests: none\./)
})

test('the failure names a suite whose cleanup hangs', async () => {
  const body = `suite('outer', () => { after(() => ${NEVER}); test('a', () => {}) })`
  const { failures } = await runCase(body, at('test:pass', 'a'))
  assert.match(failures.join(), /Unfinished tests: outer\./)
})

test('a failed setup that leaks is reported with its error, and is final', async () => {
  const body = `suite('outer', () => { before(() => { ${LEAK}; assert.fail('no leader') }) })`
  const { failures, isRepeated } = await runCase(`import assert from 'node:assert'; ${body}`, at('test:fail', 'outer'))
  assert.match(failures.join(), /outer \(failed running before hook: no leader\).*the file timed out/)
  assert.equal(isRepeated, false)
})

test('a failure behind a hanging test is reported, and is final', async () => {
  const body = `suite('outer', { concurrency: 2 }, () => {
    test('hangs', () => ${NEVER})
    test('fails', () => { throw new Error('wrong') })
  })`
  const { failures, isRepeated } = await runCase(body, at('test:complete', 'fails'))
  assert.match(failures.join(), /Unfinished tests: outer; hangs\..*fails \(wrong\)/)
  assert.equal(isRepeated, false)
})

test('a blocked process is killed with its descendants', { skip: NO_PROC }, async () => {
  const listen = `const server = net.createServer()
    server.listen(0, '127.0.0.1', () => console.error('port ' + server.address().port))`
  const runSync = (code: string) =>
    `child_process.spawnSync(process.execPath, ['-e', ${JSON.stringify(code)}], { stdio: 'inherit' })`
  const body = `import child_process from 'node:child_process'; ${runSync(runSync(listen))}`
  let closed: Promise<unknown> | undefined
  const { failures } = await runCase(body, async ({ type, data }) => {
    if (type !== 'test:stderr' || !data.message.startsWith('port ')) return false
    const socket = connect(Number(data.message.split(' ')[1]), '127.0.0.1')
    await once(socket, 'connect')
    closed = new Promise((done) => socket.on('error', done).on('close', done).resume())
    return true
  })
  assert.match(failures.join(), /Processes: [^;]+; [^;]+; [^;]+$/)
  await closed
})
