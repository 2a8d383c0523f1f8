/** A `consul lock` that is stopped or killed: its job is gone before the next holder starts, in real time. */
import assert from 'node:assert/strict'
import { after, before, suite, test } from 'node:test'
import { processTree, refOf } from '../../../src/host/process/platform/process-tree.ts'
import { type AgentProcess, CONSUL, startAgentProcess } from '../../support/process.ts'
import { type ShellJob, startShellJob } from '../../support/shell-job.ts'

/** Outlasts the grace period. */
const STUBBORN = `trap '' TERM; echo "started $$ $CONSUL_LOCK_SESSION"; exec sleep 600`

const FAULTS: Record<string, (holder: ShellJob) => void> = {
  stopped: ({ child }) => child.kill('SIGSTOP'),
  'stopped with its job, as by Ctrl-Z': ({ signalGroup }) => signalGroup('SIGTSTP'),
  killed: ({ child }) => child.kill('SIGKILL'),
}

suite('consul lock', { skip: process.platform !== 'linux' && 'needs Linux', concurrency: true }, () => {
  let agent: AgentProcess
  before(async () => {
    agent = await startAgentProcess(['-dev'])
  })
  after(() => agent?.kill())

  for (const [at, [name, cause]] of Object.entries(FAULTS).entries()) {
    test(name, async (t) => {
      const lock = (script: string) => {
        const job = startShellJob([CONSUL, 'lock', `-http-addr=127.0.0.1:${agent.ports.http}`, `job-${at}`, script])
        t.after(() => job.signalGroup('SIGKILL'))
        return job
      }
      const holder = lock(STUBBORN)
      await holder.printed(/started .*\n/)
      const [, pid, session] = /started (\d+) (\S+)/.exec(holder.output())!
      const job = processTree({ members: [refOf(Number(pid))] })
      cause(holder)
      // The worst case: the session ends at once, so that only the lock delay is left.
      await agent.http('PUT', `/v1/session/destroy/${session}`)
      await lock('echo next').printed(/next/)
      assert.ok(await job.exited(0), 'the job has outlived its lock')
      if (name === 'killed') return
      holder.signalGroup('SIGCONT')
      assert.equal(await holder.closed, 1)
      assert.match(holder.output(), /terminated because this process was stopped or stalled/)
    })
  }
})
