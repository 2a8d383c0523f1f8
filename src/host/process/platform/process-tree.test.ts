import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { existsSync } from 'node:fs'
import { suite, type TestContext, test } from 'node:test'
import { terminateTree } from '../terminate.ts'
import { childTree, markerOf, processTree, refOf } from './process-tree.ts'

const skip = !existsSync(`/proc/${process.pid}/stat`) && 'requires /proc'
const WAIT_MS = 60_000

/** Waits for the script's first output. Its pipe closes only when every process that has inherited it is gone. */
async function start(t: TestContext, script: string) {
  const id = randomUUID()
  const child = spawn('sh', ['-c', script], { stdio: 'pipe', env: { ...process.env, TREE: id } })
  const tree = childTree(child, markerOf(`TREE=${id}`))
  t.after(() => tree.signal('SIGKILL'))
  const exited = once(child, 'exit')
  const closed = once(child, 'close')
  const [output] = await once(child.stdout, 'data')
  return { child, tree, exited, closed, output: String(output) }
}

suite('a process tree', { skip }, () => {
  test('includes descendants without the marker', async (t) => {
    const { tree, closed } = await start(t, `env -u TREE sh -c 'echo; exec sleep 600'; true`)
    tree.signal('SIGTERM')
    assert.equal(await tree.exited(WAIT_MS), true)
    assert.deepEqual(await closed, [null, 'SIGTERM'])
  })

  test('includes the orphans of a root that has exited', async (t) => {
    const { tree, exited, closed } = await start(t, `sh -c 'echo; exec sleep 600' &`)
    await exited
    assert.equal(await tree.exited(0), false)
    await terminateTree(tree)
    await closed
  })

  test('excludes a daemon', async (t) => {
    const { tree, exited, output } = await start(t, `setsid sh -c 'echo $$; exec sleep 600' &`)
    const daemon = processTree({ members: [refOf(Number(output))] })
    t.after(() => daemon.signal('SIGKILL'))
    await exited
    await terminateTree(tree)
    assert.equal(await daemon.exited(0), false)
  })

  test('excludes a process that has reused a PID', async (t) => {
    const { child } = await start(t, 'echo; exec sleep 600')
    assert.equal(await processTree({ members: [{ pid: child.pid!, startTime: '1' }] }).exited(0), true)
  })

  test('includes what is started during the grace period', async (t) => {
    const { child, tree, closed } = await start(t, `trap 'sleep 600 & echo; wait' TERM; echo; read line`)
    tree.signal('SIGTERM')
    await once(child.stdout, 'data')
    tree.signal('SIGKILL')
    await closed
  })

  test('is killed if it ignores SIGTERM', async (t) => {
    const { tree, closed } = await start(t, `trap '' TERM; echo; sleep 600; true`)
    const onKill = t.mock.fn()
    await terminateTree(tree, onKill, 10)
    assert.deepEqual([await closed, onKill.mock.callCount()], [[null, 'SIGKILL'], 1])
  })

  test('may clean up although it was stopped', async (t) => {
    const { child, tree, closed } = await start(t, `trap 'exit 7' TERM; echo; read line`)
    child.kill('SIGSTOP')
    await terminateTree(tree, undefined, WAIT_MS)
    assert.deepEqual(await closed, [7, null])
  })
})
