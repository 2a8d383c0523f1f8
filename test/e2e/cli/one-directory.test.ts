/** An agent whose data, configuration, log and PID file share one directory. */
import assert from 'node:assert/strict'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { startAgentProcess } from '../../support/process.ts'
import { makeUntil } from '../../support/until.ts'

const until = makeUntil(60_000)
const root = mkdtempSync(join(tmpdir(), 'proconsul-one-directory-'))
after(() => rmSync(root, { recursive: true }))

test('starts in a new directory, starts again, and reloads although its log is busy', async (t) => {
  const folder = join(root, 'new')
  const args = ['-bind=127.0.0.1', `-data-dir=${folder}`, `-pid-file=${folder}/pid`, `-log-file=${folder}/`]
  const first = await startAgentProcess(args, { wait: false })
  t.after(() => first.kill('SIGKILL'))
  await first.printed(/Consul agent running/)
  assert.equal(readFileSync(join(folder, 'pid'), 'utf8'), String(first.child.pid))
  await first.kill()

  const reloading = [`-config-dir=${folder}`, '-auto-reload-config', '-log-level=debug']
  const agent = await startAgentProcess([...args, ...reloading], { wait: false })
  t.after(() => agent.kill())
  await agent.printed(/Consul agent running/)
  // The watcher may not have looked yet, so the file changes until a reload, though more slowly than it is polled.
  let polls = 0
  await until('the service', async () => {
    if (polls++ % 50 === 5) writeFileSync(join(folder, 'web.hcl'), 'service { name = "web" }')
    // Each request adds a line to the log.
    return (await agent.http('GET', '/v1/agent/services')).body.includes('web')
  })
})
