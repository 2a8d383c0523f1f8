/**
 * The job of `consul lock` under hangups and kills, and what it inherits. test/interop/cli/signals.test.ts has all
 * signals and commands, and test/system/chaos/stalled-lock.test.ts a stopped holder.
 */
import assert from 'node:assert/strict'
import { after, before, suite, type TestContext, test } from 'node:test'
import { type AgentProcess, CONSUL, startAgentProcess } from '../../support/process.ts'
import { startShellJob } from '../../support/shell-job.ts'
import { makeUntil } from '../../support/until.ts'

const until = makeUntil(60_000)

suite('the job of consul lock', { skip: process.platform !== 'linux' && 'needs Linux' }, () => {
  let agent: AgentProcess
  let locks = 0
  before(async () => {
    agent = await startAgentProcess(['-dev'])
  })
  after(() => agent?.kill())

  function start(t: TestContext, args: string[], setup?: string) {
    const env = { CONSUL_HTTP_ADDR: `127.0.0.1:${agent.ports.http}`, SHELL: '/bin/sh' }
    const job = startShellJob([CONSUL, ...args], { env, setup })
    t.after(() => job.signalGroup('SIGKILL'))
    return job
  }

  async function lock(t: TestContext, script: string, setup?: string) {
    const prefix = `job-${++locks}`
    const job = start(t, ['lock', '-pass-stdin', '-child-exit-code', prefix, script], setup)
    await job.printed(/started/)
    return { ...job, isReleased: async () => (await agent.http('GET', `/v1/kv/${prefix}/.lock`)).status === 404 }
  }

  test('has its grace period on top of the default lock delay', async (t) => {
    const job = await lock(t, 'echo started; read line')
    const [session] = JSON.parse((await agent.http('GET', '/v1/session/list')).body)
    assert.equal(session.LockDelay, 20e9)
    job.child.stdin!.end('\n')
    await job.closed
  })

  test('survives a hangup under nohup, and has the further descriptors', async (t) => {
    const job = await lock(t, 'echo started; read line; echo $line >&3; echo too >&9', `trap '' HUP; exec 3>&1 9>&1`)
    job.signalGroup('SIGHUP')
    job.child.stdin!.end('finished\n')
    assert.deepEqual([await job.closed, job.output()], [0, 'started\nfinished\ntoo\n'])
  })

  test('ends with its descendants at a hangup, which the exit status shows', async (t) => {
    const job = await lock(t, `sh -c 'echo started; exec sleep 600'; true`)
    job.child.kill('SIGHUP')
    assert.equal(await job.closed, 'SIGHUP')
    assert.ok(await job.isReleased())
  })

  test('gets the signals that it handles, and may leave a process behind when it finishes', async (t) => {
    const traps = `trap 'echo reopened' USR2`
    const leave = 'exec 4<&0; { read line <&4; echo $line; } &'
    const job = await lock(t, `${traps}; echo started; until read line; do :; done; ${leave}`)
    job.child.kill('SIGUSR2')
    await job.printed(/reopened/)
    // Node.js closes the input when the process exits, so the process that is left prints an empty line.
    job.child.stdin!.write('finish\n')
    assert.deepEqual([await job.closed, job.output()], [0, 'started\nreopened\n\n'])
  })

  test('decides what a hangup means, and leaves no process behind if it ends afterwards', async (t) => {
    const trap = `trap 'trap "exit 1" HUP; echo reloaded' HUP`
    const job = await lock(t, `${trap}; sleep 600 & echo started; wait; wait`)
    job.child.kill('SIGHUP')
    await job.printed(/reloaded/)
    job.child.kill('SIGHUP')
    await job.closed
    assert.ok(await job.isReleased())
  })

  test('ends with the orphans of a SIGTERM when consul lock is killed during the grace period', async (t) => {
    const worker = `trap "echo survived; trap - TERM" TERM; echo started; while :; do sleep 1 & wait; done`
    const job = await lock(t, `env -i /bin/sh -c '${worker}'; true`)
    job.child.kill('SIGTERM')
    await job.printed(/survived/)
    job.child.kill('SIGKILL')
    assert.equal(await job.closed, 'SIGKILL')
  })

  test('ends with its orphans when consul lock is killed, before the lock is free', async (t) => {
    const job = await lock(t, `(sleep 600 &); trap 'echo cleaned up; exit' TERM; sleep 600 & echo started; wait`)
    job.child.kill('SIGKILL')
    await job.closed
    assert.match(job.output(), /cleaned up/)
    assert.ok(!(await job.isReleased()))
  })

  test('consul monitor ends when its reader is gone', async (t) => {
    const monitor = start(t, ['monitor', '-log-level=debug'])
    monitor.child.stdout!.destroy()
    await until('the exit', async () => {
      await agent.http('GET', '/v1/status/leader')
      return monitor.child.exitCode !== null
    })
    assert.deepEqual([await monitor.closed, monitor.output()], [0, ''])
  })
})
