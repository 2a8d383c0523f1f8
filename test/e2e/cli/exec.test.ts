/** `consul exec`: jobs run only where enabled, stream their output, and clean up after themselves. */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, suite, test } from 'node:test'
import { type AgentProcess, CONSUL, runCommand, startAgentProcess } from '../../support/process.ts'

/** The idle time after which a job counts as finished. On a busy machine a node can take long to receive the job. */
const QUIET = '20s'
const WAIT_MS = 60_000
const POLL_MS = 20

suite('consul exec', { timeout: 180_000 }, () => {
  const folder = mkdtempSync(join(tmpdir(), 'proconsul-exec-'))
  const agents: AgentProcess[] = []

  before(async () => {
    const settings = join(folder, 'settings.json')
    // Dev mode declares a node dead after a third of a second of silence, which would invalidate the job's session.
    const gossip = { probe_interval: '1s', probe_timeout: '500ms', suspicion_mult: 8 }
    writeFileSync(settings, JSON.stringify({ disable_remote_exec: false, gossip_lan: gossip }))
    agents.push(await startAgentProcess(['-dev', '-node=runs', `-config-file=${settings}`]))
    agents.push(
      await startAgentProcess([
        '-node=refuses',
        '-bind=127.0.0.1',
        `-data-dir=${join(folder, 'data')}`,
        `-retry-join=127.0.0.1:${agents[0]!.ports.serfLan}`,
      ]),
    )
    // A job holds a session on the caller's node, so wait until that node is in the catalog.
    const isKnown = async () => (await agents[0]!.http('GET', '/v1/health/node/refuses')).body.includes('"passing"')
    for (const end = Date.now() + WAIT_MS; !(await isKnown());) {
      assert.ok(Date.now() < end, 'the client is not in the catalog')
      await new Promise((done) => setTimeout(done, POLL_MS))
    }
  })
  after(async () => {
    await Promise.all(agents.map((agent) => agent.kill()))
    rmSync(folder, { recursive: true, force: true })
  })

  const exec = (args: string[], input?: string) =>
    runCommand(['exec', `-http-addr=127.0.0.1:${agents[1]!.ports.http}`, `-wait=${QUIET}`, ...args], {
      ...(input !== undefined && { input }),
    })

  // Run concurrently, since each job has to wait out its idle time.
  suite('concurrent jobs', { concurrency: true }, () => {
    test('report output and exit code; nodes with remote exec disabled do not respond', async () => {
      const { code, stdout } = await exec(['echo hello; exit 3'])
      assert.equal(code, 2)
      assert.deepEqual(stdout.trimEnd().split('\n').sort(), [
        '    runs:',
        '    runs: hello',
        '1 / 1 node(s) completed / acknowledged',
        '==> runs: finished with exit code 3',
      ])
      await agents[1]!.printed(/ignoring remote exec event, disabled/)
    })

    test('a script from standard input, and a program without a shell', async () => {
      const [script, plain, none] = await Promise.all([
        exec(['-'], 'echo from a "script"\n'),
        exec(['-shell=false', 'echo', '$HOME']),
        exec(['-shell=false', '/no/such/program']),
      ])
      assert.match(script.stdout, /runs: from a script\n/)
      assert.match(plain.stdout, /runs: \$HOME\n/)
      assert.match(none.stdout, /exit code 255/)
    })

    test('multi-chunk output arrives complete and in order', async () => {
      const { stdout } = await exec(['seq 1 5000'])
      const numbers = stdout.match(/\d+(?=\n)/g)!.join('')
      assert.ok(stdout.includes('exit code 0'))
      assert.ok(numbers.length > 4096)
      assert.equal(stdout.replaceAll(/^ {4}runs: /gm, '').includes('\n2500\n2501\n'), true)
    })

    test('a filter that matches no node, and an invalid filter', async () => {
      const unmatched = await exec(['-node=^nobody$', 'true'])
      assert.deepEqual([unmatched.code, unmatched.stdout], [2, '0 / 0 node(s) completed / acknowledged\n'])
      const invalid = await exec(['-node=(', 'true'])
      assert.equal(invalid.code, 1)
      assert.match(invalid.stderr, /Failed to compile node filter regexp/)
    })
  })

  test('an interrupted job exits immediately', async () => {
    const command = ['exec', `-http-addr=127.0.0.1:${agents[1]!.ports.http}`, `-wait=${QUIET}`, '-verbose', 'sleep 2']
    const child = spawn(CONSUL, command, { stdio: ['ignore', 'pipe', 'inherit'] })
    const ended = new Promise((done) => child.once('exit', (code, signal) => done(code ?? signal)))
    let printed = ''
    for await (const chunk of child.stdout) {
      printed += chunk
      if (printed.includes('acknowledged')) child.kill('SIGINT')
    }
    assert.equal(await ended, 1)
  })

  test('no keys or sessions are left behind', async () => {
    const keys = await agents[0]!.http('GET', '/v1/kv/_rexec?keys')
    assert.deepEqual([keys.status, (await agents[0]!.http('GET', '/v1/session/list')).body.trim()], [404, '[]'])
  })
})
