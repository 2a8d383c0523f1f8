/** An agent and `consul watch` as processes: a stalled reader of their output, SIGHUP and SIGTERM. */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdtempSync, readFileSync, renameSync, rmSync } from 'node:fs'
import { open } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, suite, test } from 'node:test'
import { type AgentProcess, CONSUL, startAgentProcess } from '../../support/process.ts'
import { makeUntil } from '../../support/until.ts'

const until = makeUntil(60_000)

suite('signals and output', { skip: process.platform !== 'linux' && 'needs Linux' }, () => {
  let folder = ''
  let agent: AgentProcess
  const logged = () => readFileSync(join(folder, 'consul.log'), 'utf8')
  before(async () => {
    folder = mkdtempSync(join(tmpdir(), 'proconsul-signals-'))
    agent = await startAgentProcess(['-dev', `-log-file=${folder}/consul.log`])
  })
  after(async () => {
    agent?.child.stdout?.resume()
    await agent?.kill()
    rmSync(folder, { recursive: true, force: true })
  })

  test('SIGHUP and consul reload reopen a log file that was moved', async () => {
    for (const reload of [() => agent.child.kill('SIGHUP'), () => agent.http('PUT', '/v1/agent/reload')]) {
      renameSync(join(folder, 'consul.log'), join(folder, 'consul.log.1'))
      await reload()
      await until('a new log file', async () => existsSync(join(folder, 'consul.log')))
      await agent.http('PUT', '/v1/agent/service/deregister/after-reload')
      await until('the line is in the new file', async () => /after-reload/.test(logged()))
    }
  })

  test('SIGHUP does not end an agent that is reading its configuration', async (t) => {
    const file = join(folder, 'slow.hcl')
    await once(spawn('mkfifo', [file]), 'exit')
    const starting = await startAgentProcess(['-dev', `-config-file=${file}`], { wait: false })
    t.after(() => starting.kill('SIGKILL'))
    // Resolves once the agent has opened the file too.
    const writer = await open(file, 'w')
    starting.child.kill('SIGHUP')
    await writer.close()
    await starting.printed(/Consul agent running/)
  })

  test('SIGTERM to consul watch ends its handler, with the children of the handler', async () => {
    const handler = 'sleep 600 & echo started; wait'
    const address = `-http-addr=127.0.0.1:${agent.ports.http}`
    const watch = spawn(CONSUL, ['watch', address, '-type=services', handler], { stdio: ['ignore', 'pipe', 'ignore'] })
    await once(watch.stdout, 'data')
    watch.kill('SIGTERM')
    // The pipe closes only when every process that has inherited it is gone.
    assert.deepEqual(await once(watch, 'close'), [0, null])
  })

  test('an agent whose output is not read keeps serving, counts the lines that it drops, and can be stopped', async () => {
    const flood = () =>
      until('dropped lines', async () => {
        const seen = logged().length
        for (let i = 0; i < 50; i++) await agent.http('PUT', `/v1/agent/service/deregister/${'x'.repeat(30_000)}`)
        return logged().includes('limit=log_backlog', seen)
      })
    agent.child.stdout!.pause()
    await flood()
    agent.child.stdout!.resume()
    await until('the notice', async () => /dropped log lines.*lines=\d+/.test(logged()))

    agent.child.stdout!.pause()
    for (let i = 0; i < 20; i++) await agent.http('PUT', `/v1/agent/service/deregister/${'x'.repeat(30_000)}`)
    const exited = once(agent.child, 'exit')
    agent.child.kill('SIGTERM')
    assert.equal((await exited)[1], null)
  })
})
